# kubectl apply -k docs/deploy/kubernetes
# For a cluster without flannel, whose ConfigMap this would overwrite. See ../../kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - rbac.yaml
  # Before Kubernetes 1.30, delete the next line.
  - node-policy.yaml
  - configmap.yaml
  - daemonset.yaml
