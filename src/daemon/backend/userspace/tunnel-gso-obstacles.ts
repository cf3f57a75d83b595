// Reasons against tunnel GSO, each as a clause for the status, or `null`. The kernel drops a forwarded packet without an
// error to the writer, so firewall and routes are judged before the TAP is used (docs/design/dataplane.md).

import { formatAddress, type OperatorSettings, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { shellWord } from '../../../base/text.ts'
import { tunnelOf } from '../../../config/mtu.ts'
import { readRuleset } from '../../../host/firewall/verdict/read-ruleset.ts'
import { describeRule, type HostRuleset } from '../../../host/firewall/verdict/ruleset.ts'
import { judgePacket, routingMark } from '../../../host/firewall/verdict/verdict.ts'
import type { Features } from '../../../host/interface.ts'
import type { DescribedPacket } from '../../../host/packet.ts'
import { describeDecision, describeHop, lookUpRoutes, type RouteDecision } from '../../../host/routes/route-lookup.ts'
import type { VtepPlan } from '../node.ts'

/** The kernel adds a number: each daemon has one TAP, also during a takeover. */
export const TAP_PREFIX = 'flannel-gso'

/** Returns a reason that holds as long as the daemon runs. */
export function settingsObstacle(
  { driver, tunOffload, outerDf }: Pick<OperatorSettings, 'driver' | 'tunOffload' | 'outerDf'>,
  { encapsulation, underlayAddress, deviceName }: Pick<VtepPlan, 'encapsulation' | 'underlayAddress' | 'deviceName'>,
): string | null {
  if (driver !== 'offload') return 'it needs --driver offload'
  if (!tunOffload) return 'it needs --tun-offload on'
  if (tunnelOf(encapsulation) !== 'vxlan') return 'it needs the vxlan backend'
  // In both cases the sender must follow the path MTU, which only a socket does.
  if (outerDf === 'set') return 'it needs --outer-df clear'
  return typeof underlayAddress === 'bigint' ? `${deviceName} runs over IPv6, and only tunnels over IPv4 use it` : null
}

/** Returns a reason if the socket is faster on an interface with these offloads, by ethtool's long names. */
export function interfaceObstacle(name: string, features: Features): string | null {
  if (features['tx-udp_tnl-csum-segmentation'] || !features['tx-checksumming']) return null
  return `it is not faster on ${name}, which has no tx-udp_tnl-csum-segmentation`
}

/**
 * Returns a reason unless the host forwards datagrams from `tap` to these peers as it sends those of the socket.
 * @throws FlanneletteError `host-command`
 */
export async function forwardingObstacle(
  tap: string,
  node: VtepPlan,
  peers: readonly UnderlayAddress[],
): Promise<string | null> {
  const ruleset = await readRuleset()
  const toAnyPeer: DescribedPacket = {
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
  if (peers.length === 0) return firewallObstacle(ruleset, toAnyPeer)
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
    return forwarded.hops.map(({ device }) => firewallObstacle(ruleset, { ...packet, outputDevice: device }))
  })
  return reasons.find((reason) => reason !== null) ?? null
}

function hopsOf({ hops }: RouteDecision): string {
  return hops.map(describeHop).join()
}

function firewallObstacle(ruleset: HostRuleset, packet: DescribedPacket): string | null {
  const { verdict, stop } = judgePacket(ruleset, packet)
  if (verdict.kind === 'accepted') return null
  if (verdict.kind === 'unread') return `the firewall cannot be read: ${verdict.why}`
  // Only the base chain is sure to serve no other hook.
  const { program, table, chain } = stop?.place?.chain ?? verdict.rule
  const accept =
    program === 'nft'
      ? `nft ${shellWord(`insert rule ${table} ${chain} iifname "${TAP_PREFIX}*" accept`)}`
      : `${program} -t ${table} -I ${shellWord(chain)} -i ${TAP_PREFIX}+ -j ACCEPT`
  const stops = verdict.kind === 'unknown' ? 'may stop' : 'stops'
  return `${describeRule(verdict.rule)} ${stops} its packets; accept them: ${accept}`
}
