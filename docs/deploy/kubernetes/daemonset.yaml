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
      maxUnavailable: 1
  minReadySeconds: 5
  template:
    metadata:
      labels:
        app: flannel
        tier: node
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
          image: flannelette:0.2.0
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
          image: flannelette:0.2.0
          # The runtime never reads a part of the file.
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
          image: flannelette:0.2.0
          command: [flannelette, run]
          args:
            - --kube-subnet-mgr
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
          ports:
            - name: healthz
              containerPort: 8081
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
          # No limits: every packet between nodes takes CPU time of this container, and socket queues count as its memory.
          resources:
            requests:
              cpu: 500m
              memory: 160Mi
          securityContext:
            allowPrivilegeEscalation: false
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
            # For doctor.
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
