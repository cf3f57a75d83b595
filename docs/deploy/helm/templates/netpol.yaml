{{- $values := dict }}
{{- include "flannelette.values" (dict "root" . "into" $values) }}
{{- if $values.netpol.enabled }}
{{- /*
A node enforces no policies while this pod is replaced. So it is not part of the daemon's pod, and has nothing that changes with
the version or the settings of flannelette.
*/}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: flannelette-netpol
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels:
      app: flannelette-netpol
  # The old pod stays until the new one runs, so a wrong image or flag costs no node its policies.
  updateStrategy:
    type: {{ $values.updateStrategy }}
    {{- if eq $values.updateStrategy "RollingUpdate" }}
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    {{- end }}
  minReadySeconds: 5
  template:
    metadata:
      labels:
        app: flannelette-netpol
    spec:
      serviceAccountName: flannel
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: {{ toJson $values.nodeSelector }}
      {{- with $values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      tolerations: {{ toJson $values.tolerations }}
      {{- with $values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      # The program gives up its queue at SIGTERM, and then waits 5 s.
      terminationGracePeriodSeconds: 1
      containers:
        {{- include "flannelette.netpolContainer" $values.netpol | nindent 8 }}
{{- end }}
