# flannelette serves the pod network of this node. With this config, k3s's own flannel waits before it changes anything.
flannel-conf: /etc/rancher/k3s/flannelette/idle-flannel.json
