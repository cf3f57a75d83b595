#!/bin/sh
# `flannelette` in the image. Rules take effect together with those of kube-proxy only in the same variant of iptables, which
# the kubelet marks with a chain. Debian's default is nf_tables.
if grep -qsx mangle /proc/net/ip_tables_names &&
  iptables-legacy-save -t mangle 2>/dev/null | grep -qE '^:KUBE-(IPTABLES-HINT|KUBELET-CANARY) '; then
  PATH=/opt/iptables-legacy:$PATH
fi
exec /opt/flannelette/bin/flannelette "$@"
