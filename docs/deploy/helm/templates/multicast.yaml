{{- $values := dict }}
{{- include "flannelette.values" (dict "root" . "into" $values) }}
{{- if $values.multicast.enabled }}
{{- /* The relay is not a container of the daemon's pod: during an update a node has two of those, and it can run only one relay. */}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: flannelette-multicast
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels:
      app: flannelette-multicast
  template:
    metadata:
      labels:
        app: flannelette-multicast
    spec:
      automountServiceAccountToken: false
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
      terminationGracePeriodSeconds: 10
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: relay
          image: {{ $values.image.repository }}:{{ $values.image.tag | default .Chart.AppVersion }}
          command: [flannelette, multicast]
          resources: {{ toJson $values.multicast.resources }}
          securityContext:
            {{- if $values.privileged }}
            privileged: true
            {{- else }}
            allowPrivilegeEscalation: false
            {{- end }}
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW]
          volumeMounts:
            - name: run
              mountPath: /run/flannel
              readOnly: true
            - name: tun
              mountPath: /dev/net/tun
            - name: state
              mountPath: /var/lib/flannelette
              readOnly: true
      volumes:
        - name: run
          hostPath:
            path: /run/flannel
            type: DirectoryOrCreate
        - name: tun
          hostPath:
            path: /dev/net/tun
            type: CharDevice
        - name: state
          hostPath:
            path: /var/lib/flannelette
            type: DirectoryOrCreate
{{- end }}
