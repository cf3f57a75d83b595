# What becomes of each value of flannel's chart, from v0.21.3 to v0.29.0. templates/_flannel-values.tpl reads this table, and
# refuses a key below `flannel` or `netpol` that has no row. podCidr and podCidrv6 are the same in both charts, and
# global.imagePullSecrets is added to imagePullSecrets.
#
#   kind      boolean, integer, string, list, map, or json: a map, or a text that holds one
#   to        the value of this chart that it sets; a map is merged into that value. Without `to`, the name is the same here
#   negate    `to` gets the opposite
#   key       for each backend that has the setting, its key in `backend`. With another backend the value is refused
#   oneOf     the texts that it may have
#   keys      the keys that its map may have
#   needs     an item that its list must have
#   refused   why it is refused, and what to do

flannel.affinity: { kind: map, to: affinity, keys: [nodeAffinity, podAffinity, podAntiAffinity] }
flannel.args: { kind: list, to: args, needs: --kube-subnet-mgr }
flannel.cniBinDir: { kind: string, to: cni.binDir }
flannel.cniConf: { kind: json, to: cni.config }
flannel.cniConfDir: { kind: string, to: cni.confDir }
flannel.enableNFTables: { kind: boolean, to: enableNFTables }
flannel.nodeSelector: { kind: map, to: nodeSelector }
flannel.resources: { kind: map, to: resources, keys: [requests, limits] }
flannel.skipCNIConfigInstallation: { kind: boolean, to: cni.installConfig, negate: true }
flannel.tolerations: { kind: list, to: tolerations }

flannel.healthz.port: { kind: integer, to: healthzPort }
flannel.healthz.livenessProbe:
  kind: map
  to: livenessProbe
  keys:
    [
      initialDelaySeconds,
      periodSeconds,
      timeoutSeconds,
      successThreshold,
      failureThreshold,
      terminationGracePeriodSeconds,
    ]
flannel.healthz.readinessProbe:
  kind: map
  to: readinessProbe
  keys: [initialDelaySeconds, periodSeconds, timeoutSeconds, successThreshold, failureThreshold]

flannel.backend:
  kind: string
  to: backend.Type
  oneOf: [vxlan, host-gw, wireguard, udp, ipip, alloc, extension, aws-vpc, gce]
flannel.backendPort: { kind: integer, key: { vxlan: Port, udp: Port, wireguard: ListenPort } }
flannel.mtu: { kind: integer, key: { vxlan: MTU, wireguard: MTU } }
flannel.vni: { kind: integer, key: { vxlan: VNI } }
flannel.GBP: { kind: boolean, key: { vxlan: GBP } }
flannel.directRouting: { kind: boolean, key: { vxlan: DirectRouting } }
# Only flanneld on Windows nodes reads this key.
flannel.macPrefix: { kind: string, key: { vxlan: MacPrefix } }
flannel.backendPortv6: { kind: integer, key: { wireguard: ListenPortV6 } }
flannel.psk: { kind: string, key: { wireguard: PSK } }
flannel.tunnelMode: { kind: string, key: { wireguard: Mode }, oneOf: [separate, auto, ipv4, ipv6] }
flannel.keepaliveInterval: { kind: integer, key: { wireguard: PersistentKeepaliveInterval } }

flannel.image:
  refused: that is the image of flanneld; remove it, and name flannelette's in image.repository and image.tag
flannel.flannel_cni: &pluginImage
  refused: the CNI plugin comes with flannelette's image; remove it, and set cni.installPlugin=false to keep the nodes' plugin
flannel.image_cni: *pluginImage

netpol.enabled: { kind: boolean }
netpol.args: { kind: list }
netpol.image.repository: { kind: string }
netpol.image.tag: { kind: string }
