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
      maxUnavailable: 1
    {{- end }}
  minReadySeconds: 5
  template:
    metadata:
      labels:
        app: flannel
        tier: node
      annotations:
        # A daemon reads the network config at its start, so a new one restarts the pods.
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
          command:
            - sh
            - -ec
            - cd /etc/cni/net.d; cp /etc/kube-flannel/cni-conf.json .flannel.tmp; mv .flannel.tmp 10-flannel.conflist
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE]
          volumeMounts:
            - name: cni
              mountPath: /etc/cni/net.d
            - name: flannel-cfg
              mountPath: /etc/kube-flannel
              readOnly: true
      containers:
        - name: kube-flannel
          image: {{ $image }}
          command: [flannelette, run]
          args:
            - --kube-subnet-mgr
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
          ports:
            - name: healthz
              containerPort: {{ .Values.healthzPort }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: healthz
            initialDelaySeconds: 10
            periodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: healthz
            periodSeconds: 5
            timeoutSeconds: 5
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
              add: [NET_ADMIN, NET_RAW]
          volumeMounts:
            - name: run
              mountPath: /run/flannel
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
