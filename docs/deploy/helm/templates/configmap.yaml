{{- $values := dict }}
{{- include "flannelette.values" (dict "root" . "into" $values) }}
{{- include "flannelette.refuseLosses" (dict "root" . "values" $values) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: kube-flannel-cfg
  namespace: {{ .Release.Namespace }}
  labels:
    k8s-app: flannel
data:
  net-conf.json: |
    {{- toPrettyJson $values.network | nindent 4 }}
  cni-conf.json: |
    {{- toPrettyJson $values.cni.config | nindent 4 }}
