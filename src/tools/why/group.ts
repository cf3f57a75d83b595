// `why POD GROUP`: follows a multicast packet through the bridge and the relay of one host. The relays' own messages take the
// same path between the hosts as the packet, so a relay that has just responded proves that path.
import { formatAddress, parseIpAddress, parseIpv4, parsePrefix } from '../../../dataplane/index.ts'
import { isCarriedGroup, MAX_GROUPS, RELAY_PORT } from '../../../dataplane/internal.ts'
import { usageError } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { namedFew } from '../../base/text.ts'
import { MULTICAST } from '../../host/firewall/rules.ts'
import { bridgeVerdict } from '../../host/firewall/verdict/verdict.ts'
import { type Flow, filtersBridged, POD_PORT } from '../../host/flows.ts'
import { linkWithAddress } from '../../host/links.ts'
import { groupFlow, relayFlows } from '../../host/multicast-flows.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import {
  hostsAtGroupLimit,
  type RelayPeer,
  type RelayReport,
  relayPeerLabel,
  START_RELAY,
} from '../../model/api/relay-report.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { recordVerdict } from './firewall.ts'
import { isInOwnSubnet, isInPodNetwork } from './leases.ts'
import { nodeScope } from './node-scope.ts'
import { headerBytesOf, type ImaginedPacket } from './packet.ts'
import { firewallDropCauses } from './passage.ts'
import { PacketPath } from './path.ts'
import { passPodPort, podWith } from './pods.ts'
import type { Stack } from './stack.ts'
import { verdictOf } from './verdict.ts'
import { explainPath, type WhyResult } from './walk.ts'

const RELAY_DATAGRAM: Omit<ImaginedPacket, 'source' | 'destination'> = {
  family: 'ipv4',
  protocol: 'udp',
  state: 'new',
  sourcePort: RELAY_PORT,
  destinationPort: RELAY_PORT,
  sizeBytes: headerBytesOf({ family: 'ipv4', protocol: 'udp' }),
  mayFragment: true,
}

const named = (peers: readonly RelayPeer[]): string => namedFew(peers.map(relayPeerLabel))

/** Returns the same question for another host, which does not know the pod by its name. */
function questionOf({ source, destination, destinationPort }: ImaginedPacket): string {
  const port = destinationPort === POD_PORT ? [] : ['--udp', String(destinationPort)]
  return shellCommand('flannelette', 'why', source, destination, ...port)
}

function checkPeer(packet: ImaginedPacket): string {
  return `run flannelette multicast there; if it runs, ask there with ${questionOf(packet)}, or check the path with flannelette ping`
}

export function isGroup(word: string): boolean {
  return parseIpAddress(word) !== null && (covers(MULTICAST.ipv4, word) || covers(MULTICAST.ipv6, word))
}

/** `report` is `null` if no relay runs on the host of the stack. @throws FlanneletteError `usage` */
export async function explainGroup(
  stack: Stack,
  packet: ImaginedPacket,
  report: RelayReport | null,
): Promise<WhyResult> {
  const { source, destination } = packet
  if (!isInPodNetwork(stack, source) || linkWithAddress(stack, source) !== undefined) {
    throw usageError(`${source} is not the address of a pod`, 'the relay does not carry the packets of a host')
  }
  const path = new PacketPath()
  const record = path.at(stack.name, 'relay')
  const backend = backendOf(stack.view!.status!)
  if (!isCarriedGroup(parseIpv4(destination)!)) {
    record.drop(`the relay never carries ${destination}, the group of all hosts`, { remedy: 'use a different group' })
  } else if (report === null && backend.carrier !== 'tunnel') {
    record.drop(`the backend ${backend.type} cannot carry multicast`, { remedy: 'use vxlan, udp or wireguard' })
  } else if (report === null) record.drop(`no multicast relay runs on ${stack.name}`, { remedy: START_RELAY })
  else if (report.waiting !== null) record.drop(`the relay is waiting: ${report.waiting}`)
  else if (isInOwnSubnet(stack, source)) await send(path, stack, packet, report)
  else await receive(path, stack, packet, report)

  const { decisions } = path
  const legs = [{ name: 'request', packet, decisions, frame: null, ...path.hopList.followed } as const]
  const { verdict, obstacle } = verdictOf(legs)
  const { text, remedy = null } = obstacle ?? decisions.at(-1)!
  const good = ['good', `Nothing on ${stack.name} stops it`] as const
  const [sign, opening] = ({ no: ['bad', 'No'], unknown: ['?', 'Not sure'], 'not-here': good, yes: good } as const)[
    verdict
  ]
  return { verdict, obstacle, legs, diagnosis: { sign, sentence: `${opening}: ${text}.`, next: remedy } }
}

async function send(path: PacketPath, stack: Stack, packet: ImaginedPacket, report: RelayReport): Promise<void> {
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
  const failing = receivers.find(({ relay }) => relay !== 'ok')
  const unheard = `no relay responds from ${named(silent)}`
  if (failing !== undefined) await failAtRelay(path, stack, packet, report, failing)
  else if (receivers.length === 0 && silent.length > 0) {
    await passToRelay(path, stack, report, silent[0]!)
    const text = `no other host is known to listen to ${destination}, and ${unheard}`
    path.at(relayPeerLabel(silent[0]!), 'relay').drop(text, { remedy: checkPeer(packet) })
  } else if (receivers.length === 0) lackListener(path, stack, report, `of another host listens to ${destination}`)
  const remedy = `if it does not arrive, ask there with ${questionOf(packet)}`
  const others = silent.length === 0 ? '' : `; ${unheard}`
  record.outOfSight(`the relay sends a copy to ${named(receivers)}, where pods listen${others}`, { remedy })
}

async function receive(path: PacketPath, stack: Stack, packet: ImaginedPacket, report: RelayReport): Promise<void> {
  const { source, destination } = packet
  const record = path.at(stack.name, 'relay')
  const sender = report.peers.find(({ subnet }) => covers(subnet, source))
  if (sender === undefined) record.drop(`no relay is known for the subnet of ${source}`, { remedy: checkPeer(packet) })
  else if (sender.relay !== 'ok') await failAtRelay(path, stack, packet, report, sender)
  if (!report.groups.some(({ group, isLocal }) => group === destination && isLocal)) {
    lackListener(path, stack, report, `of ${stack.name} listens to ${destination}`)
  }
  for (const bridge of report.bridges) passBridge(path, stack, packet, bridge)
  const remedy =
    'check the port of the program that listens, the sources that it has asked for, and the firewall of its pod'
  record.outOfSight('the relay delivers it to the pods that listen', { remedy })
}

async function failAtRelay(
  path: PacketPath,
  stack: Stack,
  packet: ImaginedPacket,
  report: RelayReport,
  peer: RelayPeer,
): Promise<void> {
  await passToRelay(path, stack, report, peer)
  const problem = peer.relay === 'one-way' ? `gets nothing from ${stack.name}` : 'does not respond'
  const host = relayPeerLabel(peer)
  path.at(host, 'relay').drop(`the relay of ${host} ${problem}`, { remedy: checkPeer(packet) })
}

/** `which` continues "no pod". */
function lackListener(path: PacketPath, stack: Stack, report: RelayReport, which: string): void {
  const record = path.at(stack.name, 'relay')
  const full = hostsAtGroupLimit(report)
  if (full.length === 0) {
    record.drop(`no pod ${which}`, { remedy: 'start the program that listens; its pod must let IGMP in and out' })
    return
  }
  const text = `either no pod ${which}, or the group is past the limit of ${MAX_GROUPS} groups on ${namedFew(full)}`
  record.drop(text, { remedy: 'use fewer groups there' })
}

function passBridge(path: PacketPath, stack: Stack, packet: ImaginedPacket, bridge: string): void {
  const port = packet.destinationPort === POD_PORT ? undefined : packet.destinationPort
  const flow = groupFlow(stack.view!.status!.node!.network, bridge, packet.source, packet.destination, port)
  recordVerdict(path, stack, flow.packet, bridgeVerdict(stack.ruleset, flow.packet))
  if (filtersBridged(stack, bridge, 'ipv4')) passFlows(path, stack, [flow])
  path.at(stack.name, 'bridge').pass(`${bridge} switches the frame between its pods and the relay`)
}

/** Looks for the cause on this host if two relays do not hear each other: first at their port, then in the overlay. */
async function passToRelay(path: PacketPath, stack: Stack, report: RelayReport, peer: RelayPeer): Promise<void> {
  const subnet = parsePrefix(report.subnet!)!
  const peerSubnet = parsePrefix(peer.subnet)!
  const ends = { source: formatAddress(subnet.address), destination: formatAddress(peerSubnet.address) }
  const device = linkWithAddress(stack, ends.source)?.ifname ?? ''
  const network = parsePrefix(stack.view!.status!.node!.network)!
  passFlows(path, stack, relayFlows(network, subnet, device, peerSubnet))
  if (path.hasEnded) return

  const { obstacle } = await explainPath(nodeScope(stack), { ...RELAY_DATAGRAM, ...ends })
  if (obstacle?.result !== 'stopped') return
  const { where, step, cause, text, remedy } = obstacle
  path.at(where, step, cause).drop(text, remedy === undefined ? {} : { remedy })
}

function passFlows(path: PacketPath, stack: Stack, flows: readonly Flow[]): void {
  for (const { kind, cause, command, remedy } of firewallDropCauses(flows, stack.ruleset)) {
    const record = path.at(stack.name, 'firewall', 'firewall')
    const report = kind === 'doubt' || kind === 'unread' ? record.mayDrop : record.drop
    report(cause, { remedy: command ?? remedy })
  }
}
