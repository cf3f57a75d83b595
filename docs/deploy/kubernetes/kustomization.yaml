# kubectl apply -k docs/deploy/kubernetes
# The objects have the names of flannel's, so that the DaemonSet replaces flannel's by a rolling update: see ../../kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - rbac.yaml
  - configmap.yaml
  - daemonset.yaml
