apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-flannel-ds
  namespace: kube-flannel
  labels:
    k8s-app: flannel
spec:
  selector:
    matchLabels:
      app: flannel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      # The new pod starts beside the old one, and takes the node over without losing a packet. Only wireguard-go, which
      # ends with the old pod, leaves a gap of a second or two.
      maxSurge: 1
      maxUnavailable: 0
  minReadySeconds: 5
  template:
    metadata:
      labels:
        app: flannel
        tier: node
      annotations:
        kubectl.kubernetes.io/default-container: kube-flannel
    spec:
      serviceAccountName: flannel
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      # Also NoExecute: the pods of a node have no network without its daemon.
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 10
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: install-cni-plugin
          image: flannelette:0.13.0-dev
          command: [flannelette, install-cni, /opt/cni/bin/flannel]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # Some installers give the directory to another user than root.
              add: [DAC_OVERRIDE]
          volumeMounts:
            - name: cni-plugin
              mountPath: /opt/cni/bin
        - name: install-cni
          image: flannelette:0.13.0-dev
          command:
            [flannelette, install-cni-config, /etc/kube-flannel/cni-conf.json, /etc/cni/net.d/10-flannel.conflist]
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
          image: flannelette:0.13.0-dev
          command: [flannelette, run]
          args:
            - --kube-subnet-mgr
            - --supervise
            - --ready-file=/run/flannelette/ready
            - --ip-masq
            - --healthz-port=8081
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # For the commands that status and doctor suggest.
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          # No `ports`: in the host's network they are host ports, and the scheduler would not place a second pod.
          startupProbe:
            exec:
              command: [test, -e, /run/flannelette/ready]
            periodSeconds: 1
            timeoutSeconds: 10
            # A start may wait for a podCIDR or the API server without a limit.
            failureThreshold: 1000000
          # /readyz would be answered by the daemon of the other pod. A pod without --supervise, or flannel's, cannot take over:
          # when its init container has replaced the CNI config, this pod stops being ready, and Kubernetes deletes it.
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
          # The supervisor replaces a daemon that hangs within seconds. This probe acts if the supervisor hangs, too.
          # It uses no port, because a pod with that hostPort would get the request. An older image has no heartbeat, and passes.
          # A patch that gives this probe another handler must also set `exec: null`.
          livenessProbe:
            exec:
              command:
                - sh
                - -c
                - |
                  stale=$(find /run/flannelette/ready.heartbeat -mmin +0.25 2>/dev/null)
                  test -z "$stale" || { echo "the supervisor has shown no heartbeat for 15 s"; exit 1; }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          # No limits: every packet between nodes takes CPU time of this container, and socket queues count as its memory.
          # During an update a node needs room for these requests twice.
          resources:
            requests:
              cpu: 250m
              memory: 180Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW]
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
            # For the readiness probe and for doctor.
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
        # The sockets of wireguard-go, which the pods of an update share.
        - name: wireguard
          hostPath:
            path: /run/wireguard
            type: DirectoryOrCreate
        # In memory, so that a full or slow disk fails no probe.
        - name: instances
          emptyDir:
            medium: Memory
        - name: tmp
          emptyDir: {}
        # With the last leases a restarted daemon forwards while the API server is down.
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
            path: /opt/cni/bin
            type: DirectoryOrCreate
        - name: cni
          hostPath:
            path: /etc/cni/net.d
            type: DirectoryOrCreate
        - name: reservations
          hostPath:
            path: /var/lib/cni/networks
            type: DirectoryOrCreate
        - name: flannel-cfg
          configMap:
            name: kube-flannel-cfg
