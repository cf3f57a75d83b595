# Values for a k3s cluster whose servers have `flannel-backend: none`. See ../../k3s.md.
#
# cni.binDir and cni.confDir keep their defaults: without its own flannel, k3s reads /opt/cni/bin and /etc/cni/net.d.

# `cluster-cidr` of the servers. In a cluster with IPv6, podCidrv6 is its IPv6 part.
podCidr: 10.42.0.0/16
podCidrv6: ""

args:
  - --ip-masq
  # A node whose kernel has vxlan forwards in the kernel. Only the others forward in userspace.
  - --dataplane=auto

cni:
  # The settings of k3s's own config. With the same name, new pods get no address that a running pod has.
  config:
    name: cbr0
    cniVersion: 1.0.0
    plugins:
      - type: flannel
        delegate:
          hairpinMode: true
          forceAddress: true
          isDefaultGateway: true
      - type: portmap
        capabilities:
          portMappings: true
      - type: bandwidth
        capabilities:
          bandwidth: true
