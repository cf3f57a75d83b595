apiVersion: v2
name: flannelette
description: flannel with a userspace dataplane
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.25.0-0"
