# Removes flannelette from every node. Apply it after the daemon's DaemonSet is deleted, and delete it when its pods are
# ready. See ../../kubernetes.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: flannelette-uninstall
  # The namespace of the daemon is gone by then.
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app: flannelette-uninstall
  template:
    metadata:
      labels:
        app: flannelette-uninstall
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 1
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: cleanup
          image: flannelette:0.13.0-dev
          # The command fails while a daemon runs or a pod is attached, and its output says which.
          command:
            - sh
            - -c
            - until flannelette cleanup --yes --state --cni-plugin /opt/cni/bin/flannel; do sleep 5; done
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN, NET_RAW, DAC_OVERRIDE]
          volumeMounts:
            - name: run
              mountPath: /run/flannel
            - name: wireguard
              mountPath: /run/wireguard
            - name: instances
              mountPath: /run/flannelette
            - name: state
              mountPath: /var/lib/flannelette
            - name: xtables-lock
              mountPath: /run/xtables.lock
            - name: cni-plugin
              mountPath: /opt/cni/bin
            - name: cni
              mountPath: /etc/cni/net.d
            - name: cni-data
              mountPath: /var/lib/cni
      containers:
        # A ready pod means a clean node.
        - name: done
          image: flannelette:0.13.0-dev
          command: [sleep, infinity]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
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
          hostPath:
            path: /run/flannelette
            type: DirectoryOrCreate
        - name: state
          hostPath:
            path: /var/lib/flannelette
            type: DirectoryOrCreate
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
        - name: cni-data
          hostPath:
            path: /var/lib/cni
            type: DirectoryOrCreate
