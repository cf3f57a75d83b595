{{- $values := dict }}
{{- include "flannelette.values" (dict "root" . "into" $values) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flannel
  namespace: {{ .Release.Namespace }}
  labels:
    k8s-app: flannel
---
# Not named as flannel's role, which has a verb more and must stay while a flanneld runs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: flannelette
  labels:
    k8s-app: flannel
rules:
  # get: the daemon's own Node. list, watch: its peers.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # The annotations and the condition NetworkUnavailable of the daemon's Node.
  - apiGroups: [""]
    resources: [nodes/status]
    verbs: [patch]
  {{- if $values.netpol.enabled }}
  {{- include "flannelette.netpolRules" . | nindent 2 }}
  {{- end }}
  {{- include "flannelette.flanneldRule" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: flannelette
  labels:
    k8s-app: flannel
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: flannelette
subjects:
  - kind: ServiceAccount
    name: flannel
    namespace: {{ .Release.Namespace }}
