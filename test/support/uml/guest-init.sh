#!/usr/bin/env bash
# Process 1 of the guest that test/support/uml/uml-guest.ts boots. Its root is the machine's file tree, read-only; /run is in
# memory and writable. The variables come from the kernel's command line.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export TMPDIR=/run
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
# Not where the kernel searches: it gets the modules that tests load, and loads none by itself.
mkdir -p /run/modules/lib
ln -s /usr/lib/uml/modules /run/modules/lib/modules
modprobe -d /run/modules tun
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
# shellcheck disable=SC2154 — the names below stand on the kernel's command line
ip address add "$guest_control" dev vec1
ip address add "$guest_underlay" dev vec0
ip link set vec1 up
ip link set vec0 up
"$guest_node" "$guest_agent" "${guest_control%/*}"
echo o >/proc/sysrq-trigger
sleep 60
