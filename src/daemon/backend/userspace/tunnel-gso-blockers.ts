// Reasons against tunnel GSO, each as a clause for the status, or `null`. The kernel drops a forwarded packet without an
// error to the writer, so firewall and routes are evaluated before the TAP is used (docs/design/dataplane.md).
//
// On an interface that offloads checksums but cannot segment tunnels, a receiving daemon would get no GRO batches, and
// throughput would halve. Where the kernel segments in software, the TAP is faster only towards kernel peers. A lease does
// not name the dataplane, so a userspace node chooses a MAC that starts with `fa`. A wrong guess costs only speed.

import { accessSync, constants } from 'node:fs'
import { formatAddress, type OperatorSettings, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { USERSPACE_MAC_OCTET } from '../../../../dataplane/internal.ts'
import { systemFileText } from '../../../base/text-input.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { attempt } from '../../../host/command.ts'
import { acceptDevicesCommand } from '../../../host/firewall/remedy/accept-rules.ts'
import { describeRule, type HostRuleset } from '../../../host/firewall/verdict/ruleset.ts'
import { evaluatePacket, routingMark } from '../../../host/firewall/verdict/verdict.ts'
import { type Features, readFeatures } from '../../../host/interface.ts'
import { type LinkInfo, readLink } from '../../../host/ip.ts'
import type { DescribedPacket } from '../../../host/packet.ts'
import { describeDecision, describeHop, lookUpRoutes, type RouteDecision } from '../../../host/routes/route-lookup.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { forwardingEntries } from '../../../model/lease/peer-vtep.ts'
import type { LocalVtep, VtepPlan } from '../node.ts'

/** The kernel adds a number: each daemon has one TAP, also during a takeover. */
export const TAP_PREFIX = 'flannel-gso'
/** Peers whose routes and firewall verdicts are evaluated. With `--tunnel-gso` they stand for all. */
export const MAX_TAP_PEERS = 256
/** Qdiscs that report no drop to a socket either, so that the TAP hides none. */
const QUIET_QDISCS = ['noqueue', 'fq_codel']

export type TapPeers = 'all' | 'kernel'

/** Returns the addresses to which the tunnel sends, each once. */
export function peerAddressesOf(peers: readonly Lease[], node: LocalVtep): UnderlayAddress[] {
  return [...new Set(forwardingEntries(peers, node).map(({ vtep }) => vtep.underlayAddress))]
}

/** Returns a reason that holds as long as the daemon runs. */
export function settingsBlocker(
  { driver, tunOffload, outerDf }: Pick<OperatorSettings, 'driver' | 'tunOffload' | 'outerDf'>,
  { encapsulation, underlayAddress, deviceName }: Pick<VtepPlan, 'encapsulation' | 'underlayAddress' | 'deviceName'>,
): string | null {
  if (driver !== 'offload') return 'it needs --driver offload'
  if (!tunOffload) return 'it needs --tun-offload on'
  if (!ENCAPSULATIONS[encapsulation].headers.includes('vxlan')) return 'it needs the vxlan backend'
  // In both cases the sender must follow the path MTU, which only a socket does.
  if (outerDf === 'set') return 'it needs --outer-df clear'
  return typeof underlayAddress === 'bigint' ? `${deviceName} runs over IPv6, and only tunnels over IPv4 use it` : null
}

/** Returns a reason if the socket is faster on an interface with these offloads, by ethtool's long names. */
export function interfaceBlocker(name: string, features: Features): string | null {
  if (features['tx-udp_tnl-csum-segmentation'] || !features['tx-checksumming']) return null
  return `it is not faster on ${name}, which has no tx-udp_tnl-csum-segmentation`
}

/**
 * Returns the peers towards which the TAP is faster, or `null` if there is none. Where the kernel segments in software, another
 * daemon receives from the socket with less work.
 * @throws FlanneletteError `host-command`
 */
export async function gainingPeers(node: LocalVtep, peers: readonly Lease[]): Promise<TapPeers | null> {
  if ((await readFeatures(node.underlayInterface))['tx-udp_tnl-csum-segmentation']) return 'all'
  const isKernel = (mac: number) => Math.floor(mac / 2 ** 40) !== USERSPACE_MAC_OCTET
  return forwardingEntries(peers, node).some(({ vtep }) => isKernel(vtep.mac)) ? 'kernel' : null
}

/**
 * Returns a reason unless the host forwards datagrams from `tap` to these peers as it sends those of the socket.
 * @throws FlanneletteError `host-command`
 */
export async function forwardingBlocker(
  tap: string,
  node: VtepPlan,
  peers: readonly UnderlayAddress[],
  ruleset: HostRuleset,
): Promise<string | null> {
  const toAnyPeer = forwardedPacket(tap, node)
  if (peers.length === 0) return firewallBlocker(ruleset, toAnyPeer)
  const packets = peers.map((peer) => ({ ...toAnyPeer, destination: formatAddress(peer) }))
  const both = packets.flatMap((packet) => [packet, { ...packet, direction: 'output' as const }])
  const queries = both.map((packet) => ({ packet, mark: routingMark(ruleset, packet) }))
  const routes = await lookUpRoutes(queries, [])
  const reasons = packets.flatMap((packet, index) => {
    const forwarded = routes[2 * index]!
    const sent = routes[2 * index + 1]!
    if (hopsOf(forwarded) !== hopsOf(sent)) {
      return `a packet from ${tap} to ${packet.destination} ${describeDecision(forwarded)}, unlike a packet of this host`
    }
    return forwarded.hops.map(({ device }) => firewallBlocker(ruleset, { ...packet, outputDevice: device }))
  })
  return reasons.find((reason) => reason !== null) ?? null
}

/** Returns a reason unless socket and TAP share one queue of the interface, which keeps the order of a flow. */
export function queueDifference(
  link: Pick<LinkInfo, 'ifname' | 'linkinfo' | 'num_tx_queues' | 'qdisc'>,
): string | null {
  // A veth delivers at once, whichever queue it uses. Any other virtual device may lead to several queues.
  const kind = link.linkinfo?.info_kind
  const hasOneQueue = kind === undefined ? link.num_tx_queues === 1 : kind === 'veth'
  if (!hasOneQueue) return `${link.ifname} may have several transmit queues, which can reorder a flow`
  return QUIET_QDISCS.includes(link.qdisc ?? '') ? null : `drops of the qdisc of ${link.ifname} would not be counted`
}

/**
 * Returns a reason unless the TAP is faster on that interface, and the host has nothing that is not evaluated.
 * @throws FlanneletteError `host-command`
 */
export async function hostDifference(underlayInterface: string): Promise<string | null> {
  const link = await readLink(underlayInterface)
  if (link === null) return `${underlayInterface} does not exist`
  const ofInterface = queueDifference(link) ?? interfaceBlocker(link.ifname, await readFeatures(link.ifname))
  if (ofInterface !== null) return ofInterface
  if (!canWriteSettings()) return '/proc/sys is read-only'
  if (hasLegacyTables()) return 'the kernel does not report changes of iptables-legacy'
  // The command fails on a kernel without IPsec.
  const policies = await attempt(['ip', 'xfrm', 'policy', 'list', 'nosock'])
  return policies.stdout.trim() === '' ? null : 'IPsec policies may treat forwarded packets differently'
}

/**
 * Returns a reason unless each peer has one route, over the underlay interface, and the firewall lets both the socket and a
 * TAP send to it. Needs no TAP.
 * @throws FlanneletteError `host-command`
 */
export async function pathDifference(
  node: VtepPlan,
  peers: readonly UnderlayAddress[],
  ruleset: HostRuleset,
): Promise<string | null> {
  if (peers.length > MAX_TAP_PEERS) return `only the paths to ${MAX_TAP_PEERS} peers are checked`
  const marking = ruleset.chains.find(({ type, rules }) => type === 'route' && rules.length > 0)?.rules[0]
  if (marking !== undefined) return `its packets would bypass ${describeRule(marking.name)}`
  const forwarded = peers.map((peer) => ({
    ...forwardedPacket(`${TAP_PREFIX}0`, node),
    destination: formatAddress(peer),
  }))
  const sent = forwarded.map((packet) => ({ ...packet, direction: 'output' as const }))
  const stopped = sent.find((packet) => evaluatePacket(ruleset, packet).verdict.kind !== 'accepted')
  if (stopped !== undefined) return `its packets would bypass rules that may stop datagrams to ${stopped.destination}`
  const ofFirewall = forwarded.map((packet) => firewallBlocker(ruleset, packet)).find((reason) => reason !== null)
  if (ofFirewall !== undefined) return ofFirewall
  const routes = await lookUpRoutes(
    sent.map((packet) => ({ packet })),
    [],
  )
  const other = routes.findIndex(({ hops }) => hops.length !== 1 || hops[0]!.device !== node.underlayInterface)
  return other < 0 ? null : `a packet to ${sent[other]!.destination} ${describeDecision(routes[other]!)}`
}

export function hasLegacyTables(): boolean {
  return systemFileText('/proc/thread-self/net/ip_tables_names') !== ''
}

function canWriteSettings(): boolean {
  try {
    accessSync('/proc/sys/net/ipv4/conf/all/forwarding', constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Returns a datagram of the tunnel that arrives on `tap`, for any peer. */
function forwardedPacket(tap: string, node: VtepPlan): DescribedPacket {
  return {
    family: 'ipv4',
    direction: 'forward',
    protocol: 'udp',
    state: 'new',
    source: formatAddress(node.underlayAddress),
    destinationPort: node.port,
    inputDevice: tap,
    outputDevice: node.underlayInterface,
    hasReversePath: false,
  }
}

function hopsOf({ hops }: RouteDecision): string {
  return hops.map(describeHop).join()
}

function firewallBlocker(ruleset: HostRuleset, packet: DescribedPacket): string | null {
  const { verdict, stop } = evaluatePacket(ruleset, packet)
  if (verdict.kind === 'accepted') return null
  if (verdict.kind === 'unread') return `the firewall cannot be read: ${verdict.why}`
  // Only the base chain is sure to serve no other hook.
  const accept = acceptDevicesCommand(stop?.place?.chain ?? verdict.rule, TAP_PREFIX)
  const stops = verdict.kind === 'unknown' ? 'may stop' : 'stops'
  return `${describeRule(verdict.rule)} ${stops} its packets; now and at every boot, accept them: ${accept ?? `exempt the devices ${TAP_PREFIX}* from that rule`}`
}
