// `why POD GROUP`: follows a multicast packet through the bridge and the relay of one host. The relays' own messages take the
// same path between the hosts as the packet, so a relay that is heard, and hears this one, proves that path.
import { formatAddress, parseIpAddress, parseIpv4, parsePrefix } from '../../../dataplane/index.ts'
import { isCarriedGroup } from '../../../dataplane/internal.ts'
import { usageError } from '../../base/errors.ts'
import { namedFew } from '../../base/text.ts'
import { MULTICAST } from '../../host/firewall/rules.ts'
import { bridgeVerdict } from '../../host/firewall/verdict/verdict.ts'
import { type Flow, filtersBridged, POD_PORT } from '../../host/flows.ts'
import { linkWithAddress } from '../../host/links.ts'
import { groupFlow, relayFlows } from '../../host/multicast-flows.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { type RelayPeer, type RelayReport, relayPeerLabel, START_RELAY } from '../../model/api/relay-report.ts'
import { recordVerdict } from './firewall.ts'
import { isInOwnSubnet, isInPodNetwork } from './leases.ts'
import type { ImaginedPacket } from './packet.ts'
import { firewallDropCauses } from './passage.ts'
import { PacketPath } from './path.ts'
import { passPodPort, podWith } from './pods.ts'
import type { Stack } from './stack.ts'
import { verdictOf } from './verdict.ts'
import type { WhyResult } from './walk.ts'

const CHECK_PEER =
  'run flannelette multicast there; if it runs, repeat this command there, or check the path with flannelette ping'
const START_LISTENER = 'start the program that listens; its pod must let IGMP in and out'

const named = (peers: readonly RelayPeer[]): string => namedFew(peers.map(relayPeerLabel))

export function isGroup(word: string): boolean {
  return parseIpAddress(word) !== null && (covers(MULTICAST.ipv4, word) || covers(MULTICAST.ipv6, word))
}

/** `report` is `null` if no relay runs on the host of the stack. @throws FlanneletteError `usage` */
export function explainGroup(stack: Stack, packet: ImaginedPacket, report: RelayReport | null): WhyResult {
  const { source, destination } = packet
  if (!isInPodNetwork(stack, source) || linkWithAddress(stack, source) !== undefined) {
    throw usageError(`${source} is not the address of a pod`, 'the relay does not carry the packets of a host')
  }
  const path = new PacketPath()
  const record = path.at(stack.name, 'relay')
  if (!isCarriedGroup(parseIpv4(destination)!)) {
    record.drop(`the relay never carries ${destination}, the group of all hosts`, { remedy: 'use a different group' })
  } else if (report === null) record.drop(`no multicast relay runs on ${stack.name}`, { remedy: START_RELAY })
  else if (report.waiting !== null) record.drop(`the relay is waiting: ${report.waiting}`)
  else if (isInOwnSubnet(stack, source)) send(path, stack, packet, report)
  else receive(path, stack, packet, report)

  const { decisions } = path
  const legs = [{ name: 'request', packet, decisions, frame: null, ...path.hopList.followed } as const]
  const { verdict, obstacle } = verdictOf(legs)
  const { text, remedy = null } = obstacle ?? decisions.at(-1)!
  const [sign, opening] = OPENINGS[verdict]
  return { verdict, obstacle, legs, diagnosis: { sign, sentence: `${opening}: ${text}.`, next: remedy } }
}

const OPENINGS = {
  no: ['bad', 'No'],
  unknown: ['?', 'Not sure'],
  'not-here': ['good', 'Nothing on this host stops it'],
  yes: ['good', 'Yes'],
} as const

function send(path: PacketPath, stack: Stack, packet: ImaginedPacket, report: RelayReport): void {
  const { source, destination } = packet
  const record = path.at(stack.name, 'relay')
  // Without the right to read the namespaces of pods, their bridge is not known.
  const bridge = podWith(stack, source)?.port.master ?? report.bridges[0]
  passPodPort(path, stack, packet, 'source')
  if (bridge !== undefined && report.bridges.includes(bridge)) passBridge(path, stack, packet, bridge)
  else record.drop(`the relay has no port on the bridge of ${source}`, { remedy: 'read its log' })

  const listening = report.groups.find(({ group }) => group === destination)?.peers ?? []
  const receivers = report.peers.filter(({ subnet }) => listening.includes(subnet))
  const silent = report.peers.filter(({ relay }) => relay === 'silent')
  const deaf = receivers.filter(({ relay }) => relay === 'one-way')
  const unheard = `no relay is heard from ${named(silent)}`
  if (deaf.length > 0) {
    passToRelay(path, stack, report, deaf[0]!)
    record.drop(`the relay of ${named(deaf)} gets nothing from this host`, { remedy: CHECK_PEER })
  } else if (receivers.length === 0 && silent.length > 0) {
    passToRelay(path, stack, report, silent[0]!)
    record.drop(`no other host is known to listen to ${destination}, and ${unheard}`, { remedy: CHECK_PEER })
  } else if (receivers.length === 0) {
    record.drop(`no pod of another host listens to ${destination}`, { remedy: START_LISTENER })
  }
  const remedy = 'if it does not arrive, repeat this command there, with the address of the pod'
  const others = silent.length === 0 ? '' : `; ${unheard}`
  record.outOfSight(`the relay sends a copy to ${named(receivers)}, where pods listen${others}`, { remedy })
}

function receive(path: PacketPath, stack: Stack, packet: ImaginedPacket, report: RelayReport): void {
  const { source, destination } = packet
  const record = path.at(stack.name, 'relay')
  const sender = report.peers.find(({ subnet }) => covers(subnet, source))
  if (sender?.relay !== 'ok') {
    passToRelay(path, stack, report, sender)
    const problem = sender?.relay === 'one-way' ? 'gets nothing from this host' : 'is not heard'
    record.drop(`the relay of the host of ${source} ${problem}`, { remedy: CHECK_PEER })
  }
  if (!report.groups.some(({ group, isLocal }) => group === destination && isLocal)) {
    record.drop(`no pod of this host listens to ${destination}`, { remedy: START_LISTENER })
  }
  for (const bridge of report.bridges) passBridge(path, stack, packet, bridge)
  record.outOfSight('the relay delivers it to the pods that listen', {
    remedy: 'check the port and the firewall of the pod',
  })
}

function passBridge(path: PacketPath, stack: Stack, packet: ImaginedPacket, bridge: string): void {
  const port = packet.destinationPort === POD_PORT ? undefined : packet.destinationPort
  const flow = groupFlow(stack.view!.status!.node!.network, bridge, packet.source, packet.destination, port)
  recordVerdict(path, stack, flow.packet, bridgeVerdict(stack.ruleset, flow.packet))
  if (filtersBridged(stack, bridge, 'ipv4')) passFlows(path, stack, [flow])
  path.at(stack.name, 'bridge').pass(`${bridge} switches the frame between its pods and the relay`)
}

/** Looks for the cause in this host's firewall if two relays do not hear each other. */
function passToRelay(path: PacketPath, stack: Stack, report: RelayReport, peer: RelayPeer | undefined): void {
  const subnet = parsePrefix(report.subnet!)!
  const device = linkWithAddress(stack, formatAddress(subnet.address))?.ifname ?? ''
  const network = parsePrefix(stack.view!.status!.node!.network)!
  passFlows(path, stack, relayFlows(network, subnet, device, peer && parsePrefix(peer.subnet)!))
}

function passFlows(path: PacketPath, stack: Stack, flows: readonly Flow[]): void {
  for (const { kind, cause, command, remedy } of firewallDropCauses(flows, stack.ruleset)) {
    const record = path.at(stack.name, 'firewall', 'firewall')
    const report = kind === 'doubt' || kind === 'unread' ? record.mayDrop : record.drop
    report(cause, { remedy: command ?? remedy })
  }
}
