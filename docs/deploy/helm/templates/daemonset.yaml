{{- $image := printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-flannel-ds
  namespace: {{ .Release.Namespace }}
  labels:
    k8s-app: flannel
spec:
  selector:
    matchLabels:
      app: flannel
  updateStrategy:
    type: {{ .Values.updateStrategy }}
    {{- if eq .Values.updateStrategy "RollingUpdate" }}
    rollingUpdate:
      maxSurge: {{ .Values.maxSurge }}
      maxUnavailable: 0
    {{- end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  template:
    metadata:
      labels:
        app: flannel
        tier: node
      annotations:
        kubectl.kubernetes.io/default-container: kube-flannel
        # A daemon reads the network config at its start, so a new one replaces the pods.
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
    spec:
      serviceAccountName: flannel
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      terminationGracePeriodSeconds: 10
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        {{- if .Values.cni.installPlugin }}
        - name: install-cni-plugin
          image: {{ $image }}
          command: [flannelette, install-cni, /opt/cni/bin/flannel]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE]
          volumeMounts:
            - name: cni-plugin
              mountPath: /opt/cni/bin
        {{- end }}
        - name: install-cni
          image: {{ $image }}
          command: [flannelette, install-cni-config, /etc/kube-flannel/cni-conf.json, /etc/cni/net.d/10-flannel.conflist]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE]
          volumeMounts:
            - name: cni
              mountPath: /etc/cni/net.d
            - name: cni-plugin
              mountPath: /opt/cni/bin
              readOnly: true
            - name: state
              mountPath: /var/lib/flannelette
            - name: flannel-cfg
              mountPath: /etc/kube-flannel
              readOnly: true
      containers:
        - name: kube-flannel
          image: {{ $image }}
          command: [flannelette, run]
          args:
            - --kube-subnet-mgr
            - --supervise
            - --ready-file=/run/flannelette/ready
            {{- range .Values.args }}
            - {{ quote . }}
            {{- end }}
            - --healthz-port={{ .Values.healthzPort }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          startupProbe:
            exec:
              command: [test, -e, /run/flannelette/ready]
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 1000000
          readinessProbe:
            exec:
              command:
                - sh
                - -c
                - |
                  fail() { echo "$1"; exit 1; }
                  test -e /run/flannelette/ready || fail "the daemon of this pod is not ready, or has handed over"
                  grep -q installedBy /etc/cni/net.d/10-flannel.conflist || fail "another program has replaced the CNI config"
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 2
          livenessProbe:
            httpGet:
              path: /healthz
              port: {{ .Values.healthzPort }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          securityContext:
            {{- if .Values.privileged }}
            privileged: true
            {{- else }}
            allowPrivilegeEscalation: false
            {{- end }}
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW{{ if has "--worker-priority=realtime" .Values.args }}, SYS_NICE{{ end }}]
          volumeMounts:
            - name: run
              mountPath: /run/flannel
            - name: wireguard
              mountPath: /run/wireguard
            - name: instances
              mountPath: /run/flannelette
            - name: tmp
              mountPath: /tmp
            - name: state
              mountPath: /var/lib/flannelette
            - name: tun
              mountPath: /dev/net/tun
            - name: xtables-lock
              mountPath: /run/xtables.lock
            - name: flannel-cfg
              mountPath: /etc/kube-flannel
              readOnly: true
            - name: cni
              mountPath: /etc/cni/net.d
              readOnly: true
            - name: reservations
              mountPath: /var/lib/cni/networks
              readOnly: true
      volumes:
        - name: run
          hostPath:
            path: /run/flannel
            type: DirectoryOrCreate
        - name: wireguard
          hostPath:
            path: /run/wireguard
            type: DirectoryOrCreate
        - name: instances
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: state
          hostPath:
            path: /var/lib/flannelette
            type: DirectoryOrCreate
        - name: tun
          hostPath:
            path: /dev/net/tun
            type: CharDevice
        - name: xtables-lock
          hostPath:
            path: /run/xtables.lock
            type: FileOrCreate
        - name: cni-plugin
          hostPath:
            path: {{ .Values.cni.binDir }}
            type: DirectoryOrCreate
        - name: cni
          hostPath:
            path: {{ .Values.cni.confDir }}
            type: DirectoryOrCreate
        - name: reservations
          hostPath:
            path: /var/lib/cni/networks
            type: DirectoryOrCreate
        - name: flannel-cfg
          configMap:
            name: kube-flannel-cfg
