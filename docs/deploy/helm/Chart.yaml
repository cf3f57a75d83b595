apiVersion: v2
name: flannelette
description: flannel with a userspace dataplane
type: application
version: 0.13.0-dev
appVersion: 0.13.0-dev
kubeVersion: ">=1.25.0-0"
