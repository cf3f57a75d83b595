apiVersion: v1
kind: Namespace
metadata:
  name: kube-flannel
  labels:
    k8s-app: flannel
    # The baseline level forbids the host's network and host paths.
    pod-security.kubernetes.io/enforce: privileged
