// `why POD GROUP`: follows a multicast packet through the bridge and the relay of one host. The relays' own messages take the
// same path between the hosts as the packet, so a relay that has just responded proves that path for small packets.
import { parseIpv4, parsePrefix } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { step } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import { bridgeVerdict } from '../../host/firewall/verdict/verdict.ts'
import { type Flow, filtersBridged, POD_PORT } from '../../host/flows.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { linkWithAddress } from '../../host/links.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import * as faults from '../../multicast/faults.ts'
import { groupFlow, relayDatagram, relayFlows } from '../../multicast/flows.ts'
import { isCarriedGroup } from '../../multicast/relay/filter.ts'
import { RELAY_OVERHEAD_BYTES } from '../../multicast/relay/forwarder.ts'
import * as relays from '../../multicast/relay-report.ts'
import { passFirewall, recordVerdict } from './firewall.ts'
import { isInOwnSubnet, isInPodNetwork } from './leases.ts'
import { nodeScope } from './node-scope.ts'
import type { ImaginedPacket } from './packet.ts'
import { firewallDropCauses } from './passage.ts'
import { type Decision, PacketPath } from './path.ts'
import { passPodPort, podWith } from './pods.ts'
import type { Stack } from './stack.ts'
import { verdictOf } from './verdict.ts'
import { explainPath, type Scope, type WhyResult } from './walk.ts'

/** What a lab can read beyond the sender's host. */
interface WholeLab {
  readonly scope: Scope
  /** Resolves with the names of the pods of other hosts that have joined the group. */
  listeners(): Promise<string[]>
}

interface GroupWalk {
  readonly path: PacketPath
  readonly stack: Stack
  readonly packet: ImaginedPacket
  readonly report: relays.RelayReport
  readonly tunnel: LinkInfo | undefined
  readonly lab: WholeLab | undefined
}

/** `report` is `null` if no relay runs on the host of the stack. @throws FlanneletteError `usage` */
export async function explainGroup(
  stack: Stack,
  packet: ImaginedPacket,
  report: relays.RelayReport | null,
  lab?: WholeLab,
): Promise<WhyResult> {
  const { source, destination } = packet
  if (!isInPodNetwork(stack, source) || linkWithAddress(stack, source) !== undefined) {
    throw usageError(
      `${source} is not the address of a pod`,
      "Give a pod's address as the source. The multicast relay does not carry packets that a host sends.",
    )
  }
  const path = new PacketPath()
  const record = path.at(stack.name, 'relay')
  const backend = backendOf(stack.view!.status!)
  if (!isCarriedGroup(parseIpv4(destination)!)) {
    record.drop(`the relay never carries ${destination}, the group of all hosts`, {
      remedy: 'Use a different multicast group.',
    })
  } else if (report === null && backend.carrier !== 'tunnel') {
    record.drop(`the backend ${backend.type} cannot carry multicast`, { remedy: relays.USE_A_TUNNEL })
  } else if (report === null) record.drop(`no multicast relay runs on ${stack.name}`, { remedy: relays.START_RELAY })
  else if (report.waiting !== null) record.drop(`the relay is waiting: ${report.waiting}`)
  else {
    const tunnel = linkWithAddress(stack, report.subnet!.split('/')[0]!)
    path.at(stack.name, 'size').fault('suspect', tunnel && faults.relayFragmentsFault(packet.sizeBytes, tunnel.mtu))
    const walk = { path, stack, packet, report, tunnel, lab }
    await (isInOwnSubnet(stack, source) ? send(walk) : receive(walk))
  }

  const legs = [{ name: 'request', packet, decisions: path.decisions, frame: null, ...path.hopList.followed } as const]
  const { verdict, obstacle } = verdictOf(legs)
  const { text, remedy = null } = obstacle ?? path.decisions.at(-1)!
  const sign = ({ no: 'bad', unknown: '?', 'not-here': 'good', yes: 'good' } as const)[verdict]
  const opening = { no: 'No', unknown: 'Not sure', yes: 'Yes', 'not-here': `Nothing on ${stack.name} stops it` }
  return { verdict, obstacle, legs, diagnosis: { sign, sentence: `${opening[verdict]}: ${text}.`, next: remedy } }
}

async function send(walk: GroupWalk): Promise<void> {
  const { path, stack, packet, report, lab } = walk
  const { source, destination } = packet
  const record = path.at(stack.name, 'relay')
  const pod = podWith(stack, source)
  passPodPort(path, stack, packet, 'source')
  path.at(stack.name, 'route', 'unroutable').fault('drop', await faults.readGroupRouteFault(pod, destination))
  const inPod = await lab?.scope.start(path, packet)
  if (inPod) passFirewall(path, inPod.stack, { ...packet, direction: 'output', outputDevice: pod?.podLink?.ifname })
  // Without the right to read the namespaces of pods, their bridge is not known.
  const bridge = pod?.port.master ?? report.bridges[0]
  if (bridge !== undefined && report.bridges.includes(bridge)) passBridge(walk, bridge)
  else
    record.drop(`the relay has no port on the bridge of ${source}`, { remedy: 'Read the log of the multicast relay.' })

  const { isLocal, receivers, silent } = relays.audienceOf(report, destination)
  const others = silent.length === 0 ? '' : `; ${relays.relayProblem(silent, stack.name)}`
  if (receivers.length === 0) {
    const here = await faults.findOtherListeners(stack, report.subnet!, packet)
    const elsewhere = (await lab?.listeners()) ?? []
    const reached = here.filter(({ port }) => isLocal || port.master === bridge).map(faults.podLabel)
    if (reached.length > 0 && elsewhere.length === 0) {
      record.pass(`it reaches ${namedFew(reached)} on the same host, and no other host is known to listen${others}`)
    } else if (silent.length > 0) await failAtRelay(walk, silent)
    else lackListener(walk, 'of another host', elsewhere.length > 0 ? elsewhere : here.map(faults.podLabel))
    return
  }
  for (const peer of receivers) await passBetweenRelays(walk, peer, report.subnet!, peer.subnet)
  const remedy = step(
    'If the packet does not arrive, follow it further.',
    faults.groupQuestion(packet),
    'the receiving host',
  )
  const hosts = relays.namedRelayPeers(receivers)
  record.outOfSight(`the relay sends a copy to ${hosts}, where pods listen${others}`, { remedy })
}

async function receive(walk: GroupWalk): Promise<void> {
  const { path, stack, packet, report } = walk
  const { source, destination } = packet
  const record = path.at(stack.name, 'relay')
  const sender = report.peers.find(({ subnet }) => covers(subnet, source))
  if (sender === undefined)
    record.drop(`no relay is known for the subnet of ${source}`, { remedy: faults.silentRelayRemedy(packet) })
  else await passBetweenRelays(walk, sender, sender.subnet, report.subnet!)
  if (!relays.audienceOf(report, destination).isLocal) {
    const listeners = await faults.findOtherListeners(stack, report.subnet!, packet)
    lackListener(walk, `of ${stack.name}`, listeners.map(faults.podLabel))
  }
  for (const bridge of report.bridges) passBridge(walk, bridge)
  const remedy =
    'If the packet does not arrive, check which port the receiving program listens on, which sources it has subscribed to, and the firewall of its pod.'
  record.outOfSight('the relay delivers it to the pods that listen', { remedy })
}

function lackListener({ path, stack, packet, report }: GroupWalk, where: string, listeners: readonly string[]): void {
  const fault = faults.unknownGroupFault(packet.destination, where, listeners, relays.hostsAtGroupLimit(report))
  path.at(stack.name, 'relay').fault('drop', fault)
}

function passBridge({ path, stack, packet }: GroupWalk, bridge: string): void {
  const port = packet.destinationPort === POD_PORT ? undefined : packet.destinationPort
  const flow = groupFlow(stack.view!.status!.node!.network, bridge, packet.source, packet.destination, port)
  recordVerdict(path, stack, flow.packet, bridgeVerdict(stack.ruleset, flow.packet))
  if (filtersBridged(stack, bridge, 'ipv4')) passFlows(path, stack, [flow])
  path.at(stack.name, 'bridge').pass(`${bridge} switches the frame between its pods and the relay`)
}

/** `from` and `to` are the subnets of this host and of the peer, in the direction of the packet. */
async function passBetweenRelays(walk: GroupWalk, peer: relays.RelayPeer, from: string, to: string): Promise<void> {
  const { path, packet, tunnel } = walk
  if (peer.relay !== 'ok') await failAtRelay(walk, [peer])
  if (path.hasEnded || tunnel === undefined) return
  // The pod has fragmented a larger packet. The response of the relay refutes an obstacle that a small packet would meet too.
  const obstacle = await findObstacle(walk, from, to, Math.min(packet.sizeBytes, tunnel.mtu))
  if (obstacle !== undefined && (await findObstacle(walk, from, to, 0)) === undefined) stopAt(path, obstacle)
}

/** Looks for the cause if two relays do not hear each other: first at their port on this host, then in the overlay. */
async function failAtRelay(walk: GroupWalk, peers: readonly relays.RelayPeer[]): Promise<void> {
  const { path, stack, packet, report } = walk
  const peer = peers[0]!
  const network = parsePrefix(stack.view!.status!.node!.network)!
  const device = walk.tunnel?.ifname ?? ''
  passFlows(path, stack, relayFlows(network, parsePrefix(report.subnet!)!, device, parsePrefix(peer.subnet)!))
  // In a lab, the walk would end at the closed port of a relay that does not run.
  stopAt(path, await findObstacle({ ...walk, lab: undefined }, report.subnet!, peer.subnet, 0))
  const remedy = faults.silentRelayRemedy(packet)
  path.at(relays.relayPeerLabel(peer), 'relay').drop(relays.relayProblem(peers, stack.name), { remedy })
}

/** Follows the datagram that carries a packet of that size between the relays of two subnets, as any unicast packet. */
async function findObstacle({ stack, lab }: GroupWalk, from: string, to: string, packetBytes: number) {
  const datagram = relayDatagram(parsePrefix(from)!, parsePrefix(to)!)
  const sized = { ...datagram, sizeBytes: packetBytes + RELAY_OVERHEAD_BYTES, mayFragment: true }
  // Both relays keep sending, so a firewall tracks the datagrams as one connection. Only the small ones get a reply.
  const { legs } = await explainPath(lab?.scope ?? nodeScope(stack), { ...sized, state: 'established' })
  const decisions = packetBytes === 0 ? legs.flatMap((leg) => leg.decisions) : legs[0]!.decisions
  return decisions.find(({ result }) => result === 'stopped')
}

function stopAt(path: PacketPath, obstacle: Decision | undefined): void {
  if (obstacle !== undefined) path.at(obstacle.where, obstacle.step, obstacle.cause).drop(obstacle.text, obstacle)
}

function passFlows(path: PacketPath, stack: Stack, flows: readonly Flow[]): void {
  for (const dropCause of firewallDropCauses(flows, stack.ruleset)) {
    const { kind, cause, remedy } = dropCause
    const record = path.at(stack.name, 'firewall', 'firewall')
    const report = kind === 'doubt' || kind === 'unread' ? record.mayDrop : record.drop
    report(cause, { remedy: dropCause.opening ?? remedy })
  }
}
