# The multicast relay alone, for a cluster that keeps flannel or the flannel of k3s. See ../../multicast.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: flannelette-multicast
  # k3s has no namespace kube-flannel.
  namespace: kube-system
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
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 10
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: relay
          image: flannelette:0.13.0-dev
          command: [flannelette, multicast]
          resources:
            requests:
              cpu: 50m
              memory: 80Mi
          securityContext:
            # If the container runtime does not let a container open /dev/net/tun, write `privileged: true` instead.
            allowPrivilegeEscalation: false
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
      volumes:
        - name: run
          hostPath:
            path: /run/flannel
            type: DirectoryOrCreate
        - name: tun
          hostPath:
            path: /dev/net/tun
            type: CharDevice
