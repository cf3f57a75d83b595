{{- $values := dict }}
{{- include "flannelette.values" (dict "root" . "into" $values) }}
{{- $image := printf "%s:%v" $values.image.repository ($values.image.tag | default .Chart.AppVersion) }}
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
    type: {{ $values.updateStrategy }}
    {{- if eq $values.updateStrategy "RollingUpdate" }}
    rollingUpdate:
      maxSurge: {{ $values.maxSurge }}
      maxUnavailable: {{ ternary 0 1 $values.surges }}
    {{- end }}
  minReadySeconds: {{ $values.minReadySeconds }}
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
      initContainers:
        {{- if $values.netpol.enabled }}
        {{- include "flannelette.netpolCheck" $values.netpol | nindent 8 }}
        {{- end }}
        {{- if $values.cni.installPlugin }}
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
        {{- if $values.cni.installConfig }}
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
        {{- end }}
      containers:
        - name: kube-flannel
          image: {{ $image }}
          command: [flannelette, run]
          args:
            - --kube-subnet-mgr
            - --supervise
            - --ready-file=/run/flannelette/ready
            {{- /* The consent is in the DaemonSet, so a change of the ConfigMap alone runs no command. */}}
            {{- if eq (lower (toString $values.backend.Type)) "extension" }}
            - --allow-extension
            {{- end }}
            {{- range $values.args }}
            {{- if ne (toString .) "--kube-subnet-mgr" }}
            - {{ quote . }}
            {{- end }}
            {{- end }}
            {{- if $values.healthzPort }}
            - --healthz-port={{ $values.healthzPort }}
            {{- end }}
          {{- if $values.namedHealthzPort }}
          ports:
            - name: healthz
              containerPort: {{ $values.healthzPort }}
          {{- end }}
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
            {{- range $values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with $values.envFrom }}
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
                  {{- if $values.cni.installConfig }}
                  grep -q installedBy /etc/cni/net.d/10-flannel.conflist || fail "another program has replaced the CNI config"
                  {{- end }}
            {{- toYaml $values.readinessProbe | nindent 12 }}
          {{- if $values.healthzPort }}
          livenessProbe:
            {{- $probe := $values.livenessProbe }}
            {{- if or $probe.httpGet $probe.tcpSocket $probe.grpc $probe.exec }}
            {{- /* A probe has one handler, and the values name it. */}}
            {{- else }}
            exec:
              command:
                - sh
                - -c
                - |
                  stale=$(find /run/flannelette/ready.heartbeat -mmin +0.25 2>/dev/null)
                  test -z "$stale" || { echo "the supervisor has shown no heartbeat for 15 s"; exit 1; }
            {{- end }}
            {{- toYaml $probe | nindent 12 }}
          {{- end }}
          resources: {{ toJson $values.resources }}
          securityContext:
            {{- if $values.privileged }}
            privileged: true
            {{- else }}
            allowPrivilegeEscalation: false
            {{- end }}
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW{{ if has "--worker-priority=realtime" $values.args }}, SYS_NICE{{ end }}]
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
            - name: cni-plugin
              mountPath: /opt/cni/bin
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
          emptyDir:
            medium: Memory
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
            path: {{ $values.cni.binDir }}
            type: DirectoryOrCreate
        - name: cni
          hostPath:
            path: {{ $values.cni.confDir }}
            type: DirectoryOrCreate
        - name: reservations
          hostPath:
            path: /var/lib/cni/networks
            type: DirectoryOrCreate
        - name: flannel-cfg
          configMap:
            name: kube-flannel-cfg
