// Turns the empty network namespace of this process into a node of a cluster. Each peer is a namespace with the kernel's VXLAN,
// a bridge and one pod, so it responds to every probe.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { mkdirSync, writeFileSync } from 'node:fs'
import { serviceRules } from '../../test/support/firewall/service-rules.ts'
import { numberedPeer } from '../../test/support/host/peer-lease.ts'

export interface HostSize {
  readonly pods: number
  readonly peers: number
  /** Each has 11 rules in 4 chains. */
  readonly services: number
  readonly routes: number
  readonly connections: number
}

const EMPTY = { pods: 0, peers: 0, services: 0, routes: 0, connections: 0 }
const LARGE = { pods: 250, peers: 500, services: 920, routes: 10_000, connections: 130_000 }
export const HOSTS: Readonly<Record<string, HostSize>> = {
  empty: EMPTY,
  '30000-rules': { ...EMPTY, services: 2728 },
  usual: { pods: 25, peers: 50, services: 92, routes: 1000, connections: 13_000 },
  large: LARGE,
  'large-30000-rules': { ...LARGE, services: 2728 },
}

export const STORE = '/run/store'
const NETWORK = '10.0.0.0/8'
const OWN_SUBNET = '10.200.0.0'
const OWN_ADDRESS = '198.19.0.1'
const OWN_MAC = '02:00:00:00:00:01'
const BRIDGE_ADDRESS = '10.200.0.1'
const ROUTER = '198.19.0.2'
/** `ip netns` must not list the peers, which are other machines. */
const PEER_NAMESPACES = '/run/peers'

/** Pods are numbered from 1. */
export function ownPod(number: number): string {
  return `10.200.0.${number + 1}`
}

export function podOfPeer(peer: number): string {
  return numberedPeer(peer).subnet.replace('.0/24', '.2')
}

function numbers(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1)
}

function runBatch(program: readonly [string, ...string[]], lines: readonly string[]): void {
  execFileSync(program[0], [...program.slice(1), '-batch', '-'], { input: `${lines.join('\n')}\n` })
}

function inPeer(peer: number | 'router', program: string): [string, ...string[]] {
  return ['nsenter', `--net=${PEER_NAMESPACES}/${peer}`, program]
}

/** @param restore `iptables-restore` of the variant that the host uses */
export async function buildHost(size: HostSize, restore: string): Promise<void> {
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run'])
  for (const folder of [PEER_NAMESPACES, `${STORE}/subnets`]) mkdirSync(folder, { recursive: true })
  const config = { Network: NETWORK, SubnetMin: OWN_SUBNET, SubnetMax: OWN_SUBNET, Backend: { Type: 'vxlan' } }
  writeFileSync(`${STORE}/config`, JSON.stringify(config))
  writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
  // The neighbour table of IPv6 is shared by all namespaces, and so many links would fill it.
  writeFileSync('/proc/sys/net/ipv6/conf/default/disable_ipv6', '1')
  addUnderlay(size.routes)
  for (const peer of numbers(size.peers)) addPeer(peer)
  addPods(size.pods)
  if (size.connections > 0) await addConnections(size.connections, restore)
  const endpoint = (index: number) => podOfPeer((index % Math.max(size.peers, 1)) + 1)
  if (size.services > 0) execFileSync(restore, { input: serviceRules({ ...size, podNetwork: NETWORK, endpoint }) })
}

function addNamespace(name: number | 'router'): string {
  const path = `${PEER_NAMESPACES}/${name}`
  writeFileSync(path, '')
  const settings = 'cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/default/disable_ipv6'
  execFileSync('unshare', [`--net=${path}`, 'sh', '-c', settings])
  return path
}

function addUnderlay(routes: number): void {
  const router = addNamespace('router')
  runBatch(
    ['ip'],
    [
      'link set lo up',
      `link add eth0 address ${OWN_MAC} up type veth peer name host netns ${router}`,
      `address add ${OWN_ADDRESS}/15 dev eth0`,
      `route add default via ${ROUTER}`,
      ...numbers(routes).map((route) => `route add 100.${64 + (route >> 8)}.${route & 255}.0/24 via ${ROUTER}`),
    ],
  )
  const bridge = ['link add switch up type bridge', `address add ${ROUTER}/15 dev switch`]
  runBatch(inPeer('router', 'ip'), [...bridge, 'link set host master switch up'])
}

/** The peer's pod is one more address of its bridge, which a probe cannot tell from a pod. */
function addPeer(peer: number): void {
  const { subnet, publicIp, mac } = numberedPeer(peer)
  const lease = { PublicIP: publicIp, BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC: mac } }
  writeFileSync(`${STORE}/subnets/${subnet.replace('/', '-')}`, JSON.stringify(lease))
  const cable = `link add peer${peer} master switch up type veth peer name eth0 netns ${addNamespace(peer)}`
  runBatch(inPeer('router', 'ip'), [cable])
  runBatch(inPeer(peer, 'ip'), [
    'link set lo up',
    'link set eth0 up',
    `address add ${publicIp}/15 dev eth0`,
    `neighbour add ${OWN_ADDRESS} lladdr ${OWN_MAC} dev eth0`,
    `link add flannel.1 address ${mac} up type vxlan id 1 remote ${OWN_ADDRESS} dstport 8472 dev eth0 nolearning`,
    `address add ${subnet.replace('/24', '/32')} dev flannel.1`,
    `route add ${OWN_SUBNET}/24 via ${OWN_SUBNET} dev flannel.1 onlink`,
    'link add cni0 up type bridge',
    `address add ${subnet.replace('.0/', '.1/')} dev cni0`,
    `address add ${podOfPeer(peer)}/24 dev cni0`,
  ])
}

/** Gives each peer the neighbour entry that its own daemon would write for this node. */
export function announceVtep(mac: string, { peers }: HostSize): void {
  for (const peer of numbers(peers))
    runBatch(inPeer(peer, 'ip'), [`neighbour replace ${OWN_SUBNET} lladdr ${mac} dev flannel.1`])
}

function addPods(pods: number): void {
  if (pods === 0) return
  const pairs = numbers(pods).flatMap((pod) => [
    `netns add pod${pod}`,
    `link add veth${pod} mtu 1450 master cni0 up type veth peer name eth0 mtu 1450 netns pod${pod}`,
  ])
  runBatch(['ip'], ['link add cni0 mtu 1450 up type bridge', `address add ${BRIDGE_ADDRESS}/24 dev cni0`, ...pairs])
  for (const pod of numbers(pods)) {
    const addressing = [`address add ${ownPod(pod)}/24 dev eth0`, `route add default via ${BRIDGE_ADDRESS}`]
    runBatch(['nsenter', `--net=/run/netns/pod${pod}`, 'ip'], ['link set lo up', 'link set eth0 up', ...addressing])
  }
}

/** Each datagram between two addresses of loopback leaves an entry in conntrack. None gets a reply. */
async function addConnections(count: number, restore: string): Promise<void> {
  execFileSync(restore, { input: '*filter\n-A OUTPUT -m conntrack --ctstate NEW\nCOMMIT\n' })
  writeFileSync('/proc/sys/net/netfilter/nf_conntrack_udp_timeout', '86400')
  const socket = createSocket('udp4')
  for (const index of numbers(count)) {
    const address = `127.${1 + (index >> 16)}.${(index >> 8) & 255}.${index & 255}`
    await new Promise((resolve) => socket.send('', 9, address, resolve))
  }
  socket.close()
}
