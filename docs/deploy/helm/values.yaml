# With these values the chart gives the objects of ../kubernetes, without the namespace.
# The values of flannel's chart count too: flannel-values.yaml says what each one sets, or why it is refused.
image:
  repository: flannelette
  # Default: the version of the chart.
  tag: ""
imagePullSecrets: []

# --cluster-cidr of kube-controller-manager, for each address family; "" disables the family.
podCidr: 10.244.0.0/16
podCidrv6: ""
# "Backend" of the network config. To encrypt: {Type: wireguard, PersistentKeepaliveInterval: 25}.
backend:
  Type: vxlan
# Nodes that have encrypted take a backend without encryption only if you raise this number in the same upgrade.
endEncryption: 0
enableNFTables: false
# A list of prefixes outside the cluster that may reach pod addresses. [] says that none may, even if a node finds such clients.
allowFrom: ""

# Flags of `flannelette run` besides --kube-subnet-mgr, --supervise, --ready-file and --healthz-port.
args:
  - --ip-masq
# Further variables of the daemon, as `env` and `envFrom` of a container: for example a Secret with the keys of aws-vpc.
env: []
envFrom: []
# The port of /healthz and /readyz, for monitoring; the probes do not use it. 0 serves neither, and leaves out the liveness probe.
healthzPort: 8081
# true declares the port under the name healthz, as for a PodMonitor. It needs maxSurge: 0 or OnDelete, because a declared
# port keeps the second pod of an update off the node.
namedHealthzPort: false
# The times of the probes.
livenessProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: 2
# RollingUpdate replaces the pods without losing a packet, except with wireguard-go: it ends with the old pod, which costs each
# node a second or two. With OnDelete the operator deletes each pod, with a gap.
updateStrategy: RollingUpdate
# Nodes that are updated at the same time, as a number or a percentage, and how long a new pod must be ready before the next.
# With maxSurge: 0 a node needs no room for a second pod: its pod ends before the next one starts, with a gap.
maxSurge: 1
minReadySeconds: 5

cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
  # false keeps the plugin that the hosts have, for example on hosts without glibc.
  installPlugin: true
  # false leaves the CNI config to another program.
  installConfig: true
  config:
    name: cbr0
    cniVersion: 0.3.1
    plugins:
      - type: flannel
        delegate:
          hairpinMode: true
          isDefaultGateway: true
      - type: portmap
        capabilities:
          portMappings: true

# true for container runtimes that do not let a container open /dev/net/tun.
privileged: false
# During an update a node needs room for these requests twice.
resources:
  requests:
    cpu: 250m
    memory: 180Mi
nodeSelector:
  kubernetes.io/os: linux
affinity: {}
tolerations:
  - operator: Exists

# Carries UDP multicast between the pods of different nodes, with a second DaemonSet.
multicast:
  enabled: false
  # Ingress policies do not stop multicast, so beside netpol the chart refuses the relay unless this is true.
  bypassPolicies: false
  resources:
    requests:
      cpu: 50m
      memory: 80Mi

# Enforces NetworkPolicies with kube-network-policies, in a DaemonSet of its own.
netpol:
  enabled: false
  args:
    - --hostname-override=$(MY_NODE_NAME)
    - --v=2
  image:
    repository: registry.k8s.io/networking/kube-network-policies
    tag: v1.0.0
