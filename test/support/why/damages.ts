// Changes that cut a path of a node, each with the words that name the changed object.

export const POD = '10.244.1.2'
const NEIGHBOUR_POD = '10.244.1.3'
const CONTAINER = '10.244.1.130'

/** Each path is a TCP connection to a closed port. The Service has the pod of the peer as its endpoint. */
export const NODE_PATHS = {
  gateway: [POD, '10.244.1.1'],
  local: [POD, NEIGHBOUR_POD],
  outward: [POD, '10.244.2.2'],
  inward: ['10.244.2.2', POD],
  service: [POD, '10.96.0.10'],
  localService: [POD, '10.96.0.11'],
  container: [CONTAINER, '10.244.2.2'],
} as const

export type NodePath = keyof typeof NODE_PATHS

/** `mends`: the printed remedy is a command that opens all paths again. */
type Damage = readonly [command: string, cause: RegExp, remedy?: 'mends']

function rule(family: string, hook: string, text: string): string {
  return `nft 'table ${family} t { chain c { type ${hook} priority -300; ${text}; }; }'`
}

export const DAMAGES: readonly Damage[] = [
  ['ip link set eth0 down', /eth0 is down/],
  ['ip link set eth0 arp off', /ARP is off on eth0/, 'mends'],
  ['ip link set eth0 master cni0', /eth0 is a port of cni0/],
  ['ip link set flannel.1 down', /flannel.1 is down/],
  ['ip link delete flannel.1', /flannel.1 is gone/],
  ['ip link set cni0 down', /cni0, the bridge of the pods, is down/, 'mends'],
  ['ip link set cni0 arp off', /ARP is off on cni0/, 'mends'],
  ['ip link delete cni0', /cni0\) is gone/],
  ['ip link set veth2 down', /veth2, .* is down/, 'mends'],
  ['ip link set veth3 nomaster', /veth3, .* is not on the bridge cni0/, 'mends'],
  ['ip link set veth2 master podman1', /veth2, .* is not on the bridge cni0/, 'mends'],
  [
    'bridge link set dev veth2 isolated on; bridge link set dev veth3 isolated on',
    /veth[23] and veth[23] are isolated/,
    'mends',
  ],
  ['tc qdisc add dev veth2 root pfifo limit 0', /qdisc of veth2/],

  ['ip address flush dev cni0', /cni0, .* has no address in 10.244.1.0\/25/, 'mends'],
  ['ip address flush dev podman1', /podman1, .* has no address in 10.244.1.128\/25/, 'mends'],
  ['ip address flush dev cni0; ip address add 10.244.1.77/25 dev cni0', /cni0 does not have 10.244.1.1\/25/, 'mends'],
  ['ip address flush dev cni0; ip address add 10.244.1.1/32 dev cni0', /cni0 has 10.244.1.1\/32/, 'mends'],
  ['ip address flush dev eth0', /eth0 no longer has the address 192.0.2.1/],
  ['ip address flush dev eth0; ip address add 192.0.2.1/32 dev eth0', /eth0 has 192.0.2.1\/32/],
  ['ip address add 192.0.2.2/32 dev lo', /192.0.2.2 is a duplicate address.* on lo/],
  ['ip address add 10.244.1.2/32 dev eth0', /10.244.1.2 is a duplicate address.* on eth0/],

  ['ip route delete 10.244.1.0/25', /route to 10.244.1.0\/25 on cni0 is missing/, 'mends'],
  ['ip route replace 10.244.1.0/25 dev eth0', /on cni0 is replaced by "10.244.1.0\/25 dev eth0/, 'mends'],
  ['ip route delete 192.0.2.0/24', /route to 192.0.2.0\/24 on eth0 is missing/, 'mends'],
  ['ip route delete 10.244.2.0/24', /route to 10.244.2.0\/24 .*is missing/],
  ['ip route delete local 10.244.1.1 table local', /"local 10.244.1.1 dev cni0" is missing/, 'mends'],
  ['ip route delete local 192.0.2.1 table local', /"local 192.0.2.1 dev eth0" is missing/, 'mends'],
  ['ip route add blackhole 10.244.1.2', /route "blackhole 10.244.1.2/, 'mends'],
  ['ip route add 10.244.1.0/26 dev eth0', /route "10.244.1.0\/26 dev eth0/, 'mends'],
  ['ip route add unreachable 10.244.2.0/25', /route "unreachable 10.244.2.0\/25/, 'mends'],
  ['ip route add 10.244.2.2 via 192.0.2.99', /route "10.244.2.2 via 192.0.2.99/, 'mends'],
  ['ip route add 10.244.2.2 dev flannel.1', /route "10.244.2.2 dev flannel.1/, 'mends'],
  ['ip route add 192.0.2.2 via 192.0.2.99', /route "192.0.2.2 via 192.0.2.99/, 'mends'],
  ['ip rule add priority 9 from 10.244.1.2 prohibit', /rule "9: from 10.244.1.2 prohibit"/],
  // Until a rule is added, the tables local and main are one.
  ['ip rule add priority 9 lookup 9; ip rule delete priority 32766', /lookup main" is missing/, 'mends'],

  ['ip neighbour replace 10.244.1.2 lladdr 2:0:0:0:0:99 dev cni0', /entry for 10.244.1.2 on cni0/, 'mends'],
  ['ip neighbour replace 192.0.2.2 lladdr 2:0:0:0:0:99 dev eth0', /entry on eth0 gives 192.0.2.2/, 'mends'],
  ['ip neighbour delete 10.244.2.0 dev flannel.1', /ARP entry of flannel.1 .* is missing/],
  ['bridge fdb replace 2:0:0:0:0:2 dev flannel.1 dst 192.0.2.2 port 9', /FDB entry of flannel.1 .* port 9,/],
  ['bridge fdb replace 2:0:0:0:1:2 dev veth3 master static sticky', /FDB entry of cni0 .* to veth3/, 'mends'],

  ['sysctl net.ipv4.conf.all.rp_filter=1; ip route add blackhole 10.244.1.2', /route "blackhole 10.244.1.2/, 'mends'],
  ['sysctl net.ipv4.ip_forward=0', /net.ipv4.ip_forward is 0/, 'mends'],
  ['sysctl net.ipv4.conf.flannel/1.forwarding=0', /flannel\/1.forwarding is 0/, 'mends'],
  ['sysctl net.ipv4.conf.all.arp_ignore=8', /all.arp_ignore is 8/, 'mends'],
  ['sysctl net.bridge.bridge-nf-call-iptables=0', /bridge-nf-call-iptables is 0/, 'mends'],

  [rule('ip', 'filter hook forward', 'drop'), /ip t c handle 2/],
  [rule('ip', 'filter hook output', 'drop'), /ip t c handle 2/],
  [rule('ip', 'filter hook prerouting', 'notrack'), /ip t c handle 2/],
  [rule('ip', 'filter hook prerouting', 'ip saddr 10.244.2.2 notrack'), /ip t c handle 2/],
  [rule('ip', 'filter hook prerouting', 'ip ttl set 1'), /ip t c handle 2/],
  [rule('bridge', 'filter hook forward', 'ip protocol tcp drop'), /bridge t c handle 2/],
  [rule('netdev', 'filter hook ingress device veth2', 'drop'), /netdev t c handle 2/],
  [rule('arp', 'filter hook input', 'drop'), /arp t c handle 2/],
  ['nft flush ruleset', /no rule translates 10.96.0.1\d:9, .* Service: the rules of kube-proxy are absent/],
]
