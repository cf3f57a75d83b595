// Nodes that are unusual but healthy: every real connection works, so an error of doctor is a false alarm.
import type { ClusterNode } from './cluster-node.ts'

interface UnusualHost {
  readonly command: string
  /** Default: the node itself. */
  readonly place?: 'peer'
}

type Draw = <T>(choices: readonly T[]) => T

const ESTABLISHED = '-m conntrack --ctstate RELATED,ESTABLISHED'

/** Returns the commands for a chain that accepts replies and these matches, in both families. */
export function admitOnly(chain: string, matches: readonly string[], target = 'DROP'): string {
  const rules = [...[ESTABLISHED, ...matches].map((match) => `${match} -j ACCEPT`), `-j ${target}`]
  return ['iptables', 'ip6tables'].flatMap((filter) => rules.map((rule) => `${filter} -A ${chain} ${rule}`)).join('; ')
}

export const PINGS = ['-p icmp', '-p icmpv6']

/** The route to the segment leads over a second card. With a strict `rp_filter`, only that card responds to ARP. */
export function secondCard({ underlay }: ClusterNode, rpFilter: number): string {
  return `ip link add eth1 up type veth peer name spare netns ${underlay.namespace}
    ip -n ${underlay.namespace} link set spare master br0 up; ip address add 192.0.2.11/24 dev eth1
    ip route prepend 192.0.2.0/24 dev eth1; sysctl -qw net.ipv4.conf.all.rp_filter=${rpFilter}`
}

function selectivePeer(_node: ClusterNode, pick: Draw): UnusualHost {
  const served = ['-i cni0', '-p tcp -m multiport --dports 53,80', '-p udp -m multiport --dports 7,53']
  return { place: 'peer', command: admitOnly('FORWARD', [...served, ...pick([PINGS, []])], pick(['DROP', 'REJECT'])) }
}

function closedProbePort(_node: ClusterNode, pick: Draw): UnusualHost {
  const chain = pick(['-t raw -I PREROUTING', '-I FORWARD', '-I INPUT', '-t mangle -I POSTROUTING'])
  return {
    place: pick(['peer', undefined]),
    command: `iptables ${chain} -p tcp --dport ${pick(['9', '1:20'])} -j DROP`,
  }
}

function closedHost(_node: ClusterNode, pick: Draw): UnusualHost {
  const served = ['-i lo', '-p udp --dport 8472', '-p tcp -m multiport --dports 80,6443', ...PINGS]
  return { place: pick(['peer', undefined]), command: admitOnly('INPUT', served, pick(['DROP', 'REJECT'])) }
}

/** Without a tunnel, a strict filter really drops the packets of the peer's pods, whose route stays on the first card. */
function twoCards(node: ClusterNode, pick: Draw): UnusualHost {
  return { command: secondCard(node, node.layout.backend === 'vxlan' ? pick([1, 1, 2]) : 2) }
}

function hypervisor(_node: ClusterNode, pick: Draw): UnusualHost {
  const bridge = 'ip link add virbr0 up type bridge; ip address add 192.168.122.1/24 dev virbr0'
  const setting = `sysctl -qw net.bridge.bridge-nf-call-iptables=${pick([0, 1])}`
  return { command: `${bridge}; ${setting}; iptables -A FORWARD ${pick(['-i', '-o'])} virbr0 -j REJECT` }
}

function policyRouting(_node: ClusterNode, pick: Draw): UnusualHost {
  const selector = pick(['from 192.0.2.1', 'to 192.0.2.0/24', 'from all', 'fwmark 7'])
  return { command: `ip route add 192.0.2.0/24 dev eth0 table 77; ip rule add priority 77 ${selector} table 77` }
}

export const UNUSUAL_HOSTS = [selectivePeer, closedProbePort, closedHost, twoCards, hypervisor, policyRouting]
