# values.yaml again, where the templates can read it: `helm upgrade --reuse-values` puts the values of the installed chart in
# the place of values.yaml, and those lack every newer key. A test keeps the two files equal.
image:
  repository: flannelette
  tag: ""
imagePullSecrets: []
podCidr: 10.244.0.0/16
podCidrv6: ""
backend:
  Type: vxlan
endEncryption: 0
enableNFTables: false
allowFrom: ""
args:
  - --ip-masq
env: []
envFrom: []
healthzPort: 8081
namedHealthzPort: false
livenessProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: 2
updateStrategy: RollingUpdate
maxSurge: 1
minReadySeconds: 5
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
  installPlugin: true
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
privileged: false
resources:
  requests:
    cpu: 250m
    memory: 180Mi
nodeSelector:
  kubernetes.io/os: linux
affinity: {}
tolerations:
  - operator: Exists
multicast:
  enabled: false
  bypassPolicies: false
  resources:
    requests:
      cpu: 50m
      memory: 80Mi
netpol:
  enabled: false
  args:
    - --hostname-override=$(MY_NODE_NAME)
    - --v=2
  image:
    repository: registry.k8s.io/networking/kube-network-policies
    tag: v1.0.0
