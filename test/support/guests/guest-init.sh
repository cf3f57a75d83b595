#!/usr/bin/env bash
# Process 1 of the guest that guest.ts boots. Its root is the machine's file tree, read-only; /run is in memory and writable.
# When this script ends, the kernel panics.
#
#   guest-init.sh 'ADDRESS_OF_ETH0 ADDRESS_OF_ETH1…' AGENT…
set -e
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export TMPDIR=/run
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
# The kernel must load no module by itself, also where the machine has the same kernel installed.
echo >/proc/sys/kernel/modprobe
[ ! -d /lib/modules ] || mount -t tmpfs tmpfs /lib/modules
echo 1 >/proc/sys/net/ipv4/ip_forward
ip link set lo up
number=0
for address in $1; do
  ip address add "$address" dev "eth$number"
  ip link set "eth$number" up
  number=$((number + 1))
done
# Without exec, because bash reaps orphans.
"${@:2}"
