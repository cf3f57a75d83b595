{{- if not (or .Values.podCidr .Values.podCidrv6) }}
{{- fail "podCidr and podCidrv6 are both empty; set one to --cluster-cidr of kube-controller-manager" }}
{{- end }}
{{- $network := dict "Backend" .Values.backend }}
{{- if .Values.podCidr }}
{{- $_ := set $network "Network" .Values.podCidr }}
{{- else }}
{{- $_ := set $network "EnableIPv4" false }}
{{- end }}
{{- if .Values.podCidrv6 }}
{{- $_ := merge $network (dict "EnableIPv6" true "IPv6Network" .Values.podCidrv6) }}
{{- end }}
{{- if .Values.enableNFTables }}
{{- $_ := set $network "EnableNFTables" true }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: kube-flannel-cfg
  namespace: {{ .Release.Namespace }}
  labels:
    k8s-app: flannel
data:
  net-conf.json: |
    {{- toPrettyJson $network | nindent 4 }}
  cni-conf.json: |
    {{- toPrettyJson .Values.cni.config | nindent 4 }}
