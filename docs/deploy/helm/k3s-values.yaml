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

# If k3s has                        then
#   IPv6 in cluster-cidr            set podCidrv6; without an IPv4 range, also podCidr: ""
#   IPv6 without flannel-ipv6-masq  add --ip-masq-exclude=2000::/3 to args, and one for each private range that routes to pods
#   flannel-iface: NAME             add --iface=NAME to args, once for each name that the nodes use
#   flannel-external-ip             first annotate each Node with flannel.alpha.coreos.com/public-ip-overwrite=ADDRESS
#   wireguard-native                set backend: {Type: wireguard, PersistentKeepaliveInterval: 25}
#   flannel-conf, flannel-cni-conf  copy Backend of the first file to backend, and the second file to cni.config
#   another data-dir                use it in place of /var/lib/rancher/k3s in the links to the CNI plugins
#   a node with musl                link k3s's plugin flannel too, on all nodes, and set cni.installPlugin: false
#   runc 1.2.0 to 1.2.3             set privileged: true
#   its policy controller on        leave netpol.enabled off
