// `why POD GROUP`: follows a multicast packet through the bridge and the relay of one host. The relays' own messages take the
// same path between the hosts as the packet, so a relay that is heard, and hears this one, proves that path.
import { formatAddress, parseIpAddress, parseIpv4, parsePrefix } from '../../../dataplane/index.ts'
import { isCarriedGroup } from '../../../dataplane/internal.ts'
import type { Diagnosis } from '../../base/diagnosis.ts'
import { usageError } from '../../base/errors.ts'
import { namedFew } from '../../base/text.ts'
import { MULTICAST } from '../../host/firewall/rules.ts'
import { bridgeVerdict } from '../../host/firewall/verdict/verdict.ts'
import { type Flow, filtersBridged, POD_PORT } from '../../host/flows.ts'
import { linkWithAddress } from '../../host/links.ts'
import { groupFlow, relayFlows } from '../../host/multicast-flows.ts'
import { bridgesIn, rangeOnLink } from '../../host/pod-bridge.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { type RelayPeer, type RelayReport, relayPeerLabel, START_RELAY } from '../../model/api/relay-report.ts'
import { recordVerdict } from './firewall.ts'
import type { ImaginedPacket } from './packet.ts'
import { firewallDropCauses } from './passage.ts'
import { PacketPath } from './path.ts'
import { passPodPort, podWith } from './pods.ts'
import type { Stack } from './stack.ts'
import { verdictOf } from './verdict.ts'
import type { WhyResult } from './walk.ts'

const RELAY_STEP = 'relay'

export function isGroup(word: string): boolean {
  return parseIpAddress(word) !== null && (covers(MULTICAST.ipv4, word) || covers(MULTICAST.ipv6, word))
}

/** `report` is `null` if no relay runs on the host of the stack. @throws FlanneletteError `usage` */
export function explainGroup(stack: Stack, packet: ImaginedPacket, report: RelayReport | null): WhyResult {
  const path = new PacketPath()
  passBridge(path, stack, packet, report)
  const receivers = report === null || path.hasEnded ? [] : passRelay(path, stack, packet.destination, report)
  const legs = [{ name: 'request', packet, decisions: path.decisions, frame: null, ...path.hopList.followed } as const]
  const { verdict, obstacle } = verdictOf(legs)
  const names = namedFew(receivers.map(relayPeerLabel))
  const sent = `Not here: the relay sends the packet to ${names}, where pods listen. Those hosts were not read.`
  const next = obstacle?.remedy ?? null
  const diagnosis: Diagnosis =
    obstacle === null
      ? { sign: 'good', sentence: sent, next }
      : {
          sign: verdict === 'no' ? 'bad' : '?',
          sentence: `${verdict === 'no' ? 'No' : 'Not sure'}: ${obstacle.text}.`,
          next,
        }
  return { verdict, obstacle, legs, diagnosis }
}

function passBridge(path: PacketPath, stack: Stack, packet: ImaginedPacket, report: RelayReport | null): void {
  const { source, destination, destinationPort } = packet
  const { node, lease } = stack.view!.status!
  const subnet = parsePrefix(lease?.subnet ?? '')
  const bridges = subnet === null ? [] : bridgesIn([subnet], stack.links)
  const narrowestFirst = bridges.sort((a, b) => rangeOnLink(b, subnet!).length - rangeOnLink(a, subnet!).length)
  const byRange = narrowestFirst.find(({ addr_info = [] }) =>
    addr_info.some(({ local, prefixlen }) => covers(`${local}/${prefixlen}`, source)),
  )
  const bridge = podWith(stack, source)?.port.master ?? byRange?.ifname
  if (bridge === undefined || linkWithAddress(stack, source) !== undefined) {
    const remedy = 'give a pod, and run the command on its host; the relay does not carry the packets of a host'
    throw usageError(`${source} is not a pod of this host`, remedy)
  }
  const record = path.at(stack.name, RELAY_STEP)
  if (!isCarriedGroup(parseIpv4(destination)!)) {
    record.drop(`the relay never carries ${destination}, the group of all hosts`, { remedy: 'use a different group' })
  }
  passPodPort(path, stack, packet, 'source')
  const flow = groupFlow(
    node!.network,
    bridge,
    source,
    destination,
    destinationPort === POD_PORT ? undefined : destinationPort,
  )
  recordVerdict(path, stack, flow.packet, bridgeVerdict(stack.ruleset, flow.packet))
  if (filtersBridged(stack, bridge, 'ipv4')) passFlows(path, stack, [flow])
  path.at(stack.name, 'bridge').pass(`${bridge} gives the packet to the pods on it that listen`)
  if (report === null) record.drop(`no multicast relay runs on ${stack.name}`, { remedy: START_RELAY })
  else if (report.waiting !== null) record.drop(`the relay is waiting: ${report.waiting}`)
  else if (!report.bridges.includes(bridge))
    record.drop(`the relay has no port on ${bridge}`, { remedy: 'read its log' })
}

/** Returns the peers to which the relay sends the packet. */
function passRelay(path: PacketPath, stack: Stack, group: string, report: RelayReport): RelayPeer[] {
  const listening = report.groups.find((entry) => entry.group === group)?.peers ?? []
  const receivers = report.peers.filter(({ subnet }) => listening.includes(subnet))
  const silent = report.peers.filter(({ relay }) => relay === 'silent')
  const deaf = receivers.filter(({ relay }) => relay === 'one-way')
  const unproven = [...deaf, ...silent][0]
  if (unproven !== undefined && deaf.length === receivers.length) {
    const subnet = parsePrefix(report.subnet!)!
    const device = linkWithAddress(stack, formatAddress(subnet.address))?.ifname ?? ''
    const network = parsePrefix(stack.view!.status!.node!.network)!
    passFlows(path, stack, relayFlows(network, subnet, device, parsePrefix(unproven.subnet)!))
  }
  const record = path.at(stack.name, RELAY_STEP)
  const named = (peers: readonly RelayPeer[]): string => namedFew(peers.map(relayPeerLabel))
  const unheard = `no relay is heard from ${named(silent)}`
  const startThere =
    'start flannelette multicast there; if it runs, restart it, and it names a firewall that is in the way'
  if (receivers.length === 0 && silent.length > 0) {
    record.drop(`no other host is known to listen to ${group}, and ${unheard}`, { remedy: startThere })
  } else if (receivers.length === 0) {
    const remedy = 'start the program that listens; its pod must let IGMP in and out'
    record.drop(`no pod of another host listens to ${group}`, { remedy })
  } else if (deaf.length > 0) {
    const remedy =
      'restart the relay there, and it names a firewall that is in the way; else check the path with flannelette ping'
    record.drop(`the relay of ${named(deaf)} gets nothing from this host`, { remedy })
  }
  if (silent.length > 0) record.suspect(unheard, { remedy: startThere })
  record.outOfSight(`a copy goes through the overlay to ${named(receivers)}`)
  return receivers
}

function passFlows(path: PacketPath, stack: Stack, flows: readonly Flow[]): void {
  for (const { kind, cause, command, remedy } of firewallDropCauses(flows, stack.ruleset)) {
    const record = path.at(stack.name, 'firewall', 'firewall')
    const report = kind === 'doubt' || kind === 'unread' ? record.mayDrop : record.drop
    report(cause, { remedy: command ?? remedy })
  }
}
