apiVersion: v2
name: flannelette
description: flannel with a userspace dataplane
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.25.0-0"
