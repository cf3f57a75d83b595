#!/bin/bash
# Records the captures of this folder with tcpdump, on two hosts with the kernel's VXLAN and one pod each.
# Run it as root, with the names of scenes or without arguments for all. Each scene has its own namespaces.
set -eu
cd "$(dirname "$0")"

if [ "${1:-}" != --inside ]; then
  for scene in ${@:-$(sed -n 's/^scene_\(.*\)() .*/\1/p' record.sh)}; do
    unshare --net --pid --fork --mount-proc bash record.sh --inside "$scene"
  done
  exit
fi
scene=$2

on() { ip netns exec "$@"; }

build_network() {
  mount -t tmpfs tmpfs /run
  for name in host1 host2 pod1 pod2; do
    ip netns add $name
    on $name sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
  done
  ip -n host1 link add eth0 type veth peer eth0 netns host2
  for n in 1 2; do
    peer=$((3 - n))
    ip -n host$n -batch - <<END
address add 192.0.2.$n/24 dev eth0
link set eth0 up
link add flannel.1 address 02:00:00:00:00:0$n up type vxlan id 1 dstport 8472 remote 192.0.2.$peer dev eth0 udpcsum
link add cni0 up type bridge
link add veth1 mtu 1450 master cni0 up type veth peer eth0 mtu 1450 netns pod$n
address add 10.244.$n.1/24 dev cni0
address add fd00:$n::1/64 dev cni0
neigh add 10.244.$peer.0 lladdr 02:00:00:00:00:0$peer dev flannel.1
neigh add fd00:$peer:: lladdr 02:00:00:00:00:0$peer dev flannel.1
route add 10.244.$peer.0/24 via 10.244.$peer.0 dev flannel.1 onlink
route add fd00:$peer::/64 via fd00:$peer:: dev flannel.1 onlink
END
    ip -n pod$n -batch - <<END
link set eth0 up
address add 10.244.$n.2/24 dev eth0
address add fd00:$n::2/64 dev eth0
route add default via 10.244.$n.1
route add default via fd00:$n::1
END
    printf '%s\n' "192.0.2.$n node-$n.example.org" "10.244.$n.2 pod$n" >>/run/hosts
  done
  mount --bind /run/hosts /etc/hosts
  on pod2 node -e "
    net.createServer((socket) => socket.resume().on('error', () => {})).listen(80)
    const server = dgram.createSocket('udp4').bind(53).on('message', (query, { port, address }) => {
      query.writeUInt16BE(0x8183, 2)
      server.send(query, port, address)
    })" &
  sleep 2.5
  on pod1 ping -c1 fd00:2::2 >/dev/null
  on pod1 ping -c1 10.244.2.2 >/dev/null
}

# capture NAME HOST DEVICE [FILTER]
capture() {
  ip netns exec "$2" tcpdump -U -i "$3" -w - "${4:-ip}" >"$1.pcap" 2>/dev/null &
  captures+=($!)
  sleep 0.5
}
# rule HOST HOOK RULE
rule() { on "$1" nft "table inet fault { chain $2 { type filter hook $2 priority 0; $3; }; }"; }
pings() { on pod1 ping -c3 -W0.2 "$@" >/dev/null || true; }
# upload ADDRESS PORT BYTES
upload() { on pod1 timeout 3.8 bash -c "exec 3<>/dev/tcp/$1/$2 && head -c $3 /dev/zero >&3 && sleep 3.5" 2>/dev/null || true; }
lookup() {
  on pod1 node -e "
    const resolver = new dns.Resolver({ timeout: 1000, tries: 3 })
    resolver.setServers(['10.244.2.2'])
    resolver.resolve4('web.example.org', () => {})"
}

scene_healthy() {
  capture healthy host1 eth0
  capture healthy-any host1 any
  capture one-way host1 eth0 'ip src 192.0.2.1'
  pings 10.244.2.2
  pings -c1 fd00:2::2
  lookup
  upload 10.244.2.2 80 2000
}
scene_service() {
  on host1 nft 'table ip nat { chain pre { type nat hook prerouting priority -100; ip daddr 10.96.0.1 dnat to 10.244.2.2; }; }'
  capture service-any host1 any
  upload 10.96.0.1 80 10
  pings -c2 10.96.0.1
}
scene_blocked() {
  rule host2 input 'udp dport 8472 drop'
  capture blocked-ping host1 eth0
  pings 10.244.2.2
}
scene_blocked_tcp() {
  rule host2 input 'udp dport 8472 drop'
  capture blocked-syn-any host1 any
  upload 10.244.2.2 80 10
}
scene_blocked_dns() {
  rule host2 forward 'udp dport 53 drop'
  capture blocked-dns host1 flannel.1
  lookup
}
scene_blocked_return() {
  rule host1 input 'udp dport 8472 drop'
  capture return-server host2 flannel.1
  capture return-client host1 flannel.1
  capture return-any host1 any
  upload 10.244.2.2 80 10
}
scene_loss() {
  rule host2 forward 'icmp sequence 2 drop'
  capture loss host1 eth0
  pings 10.244.2.2
}
scene_rejected() {
  rule host2 input 'udp dport 8472 reject with icmp host-prohibited'
  capture rejected host1 eth0
  pings 10.244.2.2
}
scene_rejected_ipv6() {
  rule host2 forward 'reject with icmpv6 admin-prohibited'
  capture rejected-ipv6 host1 flannel.1 ip6
  pings fd00:2::2
}
scene_no_device() {
  ip -n host2 link delete flannel.1
  capture no-device host1 eth0
  pings 10.244.2.2
}
scene_refused() {
  capture refused host1 eth0
  upload 10.244.2.2 81 10
}
scene_mtu() {
  rule host2 input 'meta length > 1400 drop'
  capture mtu host1 eth0
  capture mtu-midway host1 flannel.1 'greater 1000'
  upload 10.244.2.2 80 1398
}
scene_mtu_ping() {
  rule host2 input 'meta length > 1400 drop'
  capture mtu-ping host1 eth0
  pings -c1 -s1400 10.244.2.2
  pings -c2 10.244.2.2
}
scene_checksum() {
  for device in eth0 flannel.1; do on host1 ethtool -K $device tx off >/dev/null; done
  on host2 ethtool -K eth0 rx off >/dev/null
  rule host1 postrouting 'udp dport 8472 udp checksum set 0xffff' # nft adjusts this value, and it stays wrong
  capture checksum host2 eth0
  upload 10.244.2.2 80 10
}

captures=()
build_network
"scene_$scene"
sleep 1.2
kill "${captures[@]}"
wait "${captures[@]}"

# The names of hosts and devices exist only here, so this text cannot be made from the captures later.
case $scene in
  healthy) on host1 tcpdump -vv -r - <healthy.pcap >healthy-names.txt ;;
  blocked_tcp) on host1 tcpdump -r - <blocked-syn-any.pcap >blocked-syn-names.txt ;;
  checksum) on host2 tcpdump -vv -r - <checksum.pcap >checksum-names.txt ;;
esac
