# With these values the chart gives the objects of ../kubernetes, without the namespace.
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
enableNFTables: false

# Flags of `flannelette run` besides --kube-subnet-mgr, --supervise, --ready-file and --healthz-port.
args:
  - --ip-masq
# Further variables of the daemon, as `env` and `envFrom` of a container: for example a Secret with the keys of aws-vpc.
env: []
envFrom: []
healthzPort: 8081
# RollingUpdate replaces the pods without losing a packet. With OnDelete the operator deletes each pod, with a gap.
updateStrategy: RollingUpdate
# Nodes that are updated at the same time, as a number or a percentage, and how long a new pod must be ready before the next.
maxSurge: 1
minReadySeconds: 5

cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
  # false keeps the plugin that the hosts have, for example on hosts without glibc.
  installPlugin: true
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
tolerations:
  - operator: Exists
