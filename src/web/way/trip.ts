// The ways of packets through a network: of one that a member sends, of an answer of `why`, and of a recorded journey.

import { formatAddress, type RecordedStep, type StepKind } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { ENCAPSULATIONS } from '../../config/encapsulations.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { summarizePacket } from '../../tools/trace/packet-summary.ts'
import { behindTunnelHeader, type PacketTrace, tunnelTowards } from '../../tools/trace/packet-trace.ts'
import type { Decision as Finding } from '../../tools/why/course.ts'
import type { WhyAnswer } from '../../tools/why/walk.ts'
import { imaginedHeaders, ipOf, recordedHeaders, withTtlChanged } from '../../tools/why/way/headers.ts'
import type { Followed, Stop, StopHeader, StopPlace, WayEnd } from '../../tools/why/way/stop.ts'
import { isInSubnet, memberIn, type NetworkMember } from './lookup.ts'
import type { Network } from './network.ts'
import { stoppedBy, withFindings } from './obstacle.ts'
import { Trail } from './trail.ts'
import { type TunnelEnd, tunnelEnds } from './tunnel.ts'
import { fromPod, fromReceiver, fromUnknownPod, intoTunnel, route } from './walk.ts'

/** Packets, and the tables that they met. */
export interface Trip {
  readonly network: Network
  /** At least one, in the order of sending: a request and, if it arrived, its reply. */
  readonly ways: readonly Way[]
}

export interface Way extends Followed {
  readonly leg: 'request' | 'reply'
  /** Names of pods or hosts; an address where there is no name. */
  readonly from: string
  readonly to: string
  /** What engines recorded of the packet; `null` if none did. */
  readonly journey: Journey | null
}

export function wayOf(network: Network, leg: Way['leg'], { stops, end }: Followed, journey: Journey | null): Way {
  const [first] = stops
  const { source = '', destination = '' } = ipOf(first!.headers.filter(({ part }) => part === 'packet')) ?? {}
  const nameOf = (address: string) => {
    const member = memberIn(network, address)
    return (member?.pod ?? member?.host)?.name ?? address
  }
  return { leg, from: first!.pod ?? nameOf(source), to: nameOf(destination), stops, end, journey }
}

/** Returns the recorded steps that belong to a stop; none unless it was observed. */
export function stepsAt(journey: Journey | null, stop: Stop): RecordedStep[] {
  const direction = stop.side === 'out' ? 'outbound' : 'inbound'
  const trace = journey?.traces.find((trace) => trace.node.name === stop.host && trace.direction === direction)
  if (trace === undefined || stop.evidence !== 'observed') return []
  const placeOf = (kind: StepKind): StopPlace => {
    if (kind === 'tun-read' || (kind === 'tun-write' && direction === 'inbound' && trace.reason === null))
      return 'tunnel'
    const hasFdb = ENCAPSULATIONS[trace.node.encapsulation].nextHop === 'vtep-mac' && trace.reason === null
    return hasFdb && (kind === 'encap' || kind === 'send') ? 'fdb' : 'engine'
  }
  return trace.steps.filter(({ step }) => placeOf(step.kind) === stop.place)
}

/** A pod or a host; on a single node also a pod of which only the address is known. */
interface Sender extends NetworkMember {
  readonly isUnknownPod?: boolean
}

function senderOf(network: Network, source: string): Sender | undefined {
  const member = memberIn(network, source)
  if (member !== undefined) return member.host.isKnown ? member : undefined
  const host = network.hosts.find(({ isKnown, subnets }) => isKnown && subnets.some((own) => isInSubnet(own, source)))
  return host && { host, isUnknownPod: true }
}

/** A trail that has come to its end. */
interface Walked {
  readonly trail: Trail
  readonly end: WayEnd
}

function send(trail: Trail, { host, pod, isUnknownPod }: Sender): Walked {
  if (pod !== undefined) return { trail, end: fromPod(trail, host, pod) }
  return { trail, end: isUnknownPod ? fromUnknownPod(trail, host) : route(trail, host, true) }
}

function walkedWay({ trail: { network, stops }, end }: Walked, leg: Way['leg'], journey: Journey | null): Way {
  return wayOf(network, leg, { stops, end }, journey)
}

interface SentPacket {
  readonly leg: Way['leg']
  /** The name of a pod or a host of the network. */
  readonly sender: string
  /** As the sender writes it. */
  readonly headers: readonly StopHeader[]
  readonly journey: Journey | null
}

export function wayOfPacket(network: Network, { leg, sender, headers, journey }: SentPacket): Way {
  const trail = new Trail(network, headers, journey?.traces.slice(0, 2) ?? [])
  return walkedWay(send(trail, memberIn(network, sender)!), leg, journey)
}

/** Returns the ways of the packets that `why` has imagined. @throws FlanneletteError `usage` if the sender is not known */
export function tripOfAnswer(network: Network, { legs }: WhyAnswer): Trip {
  // On a single node, `why` has no name for the node.
  const placed = (finding: Finding) => (network.isWhole ? finding : { ...finding, where: network.hosts[0]!.name })
  const ways: Way[] = []
  for (const leg of legs) {
    const sender = senderOf(network, leg.packet.source)
    if (sender === undefined) break
    const walked = send(new Trail(network, imaginedHeaders(leg.packet), []), sender)
    const way = withFindings(walkedWay(walked, leg.name, null), leg.decisions.map(placed))
    ways.push(way)
    if (way.end !== 'delivered') break
  }
  if (ways.length > 0) return { network, ways }
  throw usageError(`the tables of ${legs[0]!.packet.source} cannot be read here`, 'send from an address of this node')
}

function endOf({ hosts }: Network, { node, peer }: PacketTrace): TunnelEnd {
  const host = hosts.find(({ name }) => name === node.name)
  const ends = host === undefined ? [] : tunnelEnds(host)
  const end = ends.find(({ device }) => device.name === tunnelTowards(node, peer?.address).device) ?? ends[0]
  if (end?.tunnel.isUserspace && end.tunnel.encapsulation === node.encapsulation) return end
  throw usageError(`${node.name} no longer has the tunnel that this packet took`, 'choose a newer packet')
}

/**
 * Returns the way of a recorded packet; of a super-packet, that of its first segment. Where the present tables do not lead
 * to an engine that has recorded the packet, the stops before that engine are left out.
 * @throws FlanneletteError `usage` if a host has changed its dataplane since
 */
export function tripOfJourney(network: Network, journey: Journey): Trip {
  const [first, second] = journey.traces
  const traces = journey.traces.slice(0, 2)
  const recorded = headersIn(first)
  const isSent = first.direction === 'outbound'
  // The source address may be forged: it counts only if its host has sent the packet.
  const origin = isSent ? first.node.name : first.peer && formatAddress(first.peer.address)
  const claimed = senderOf(network, ipOf(recorded)?.source ?? '')
  const sender = claimed?.host === memberIn(network, origin ?? '')?.host ? claimed : undefined
  // The sender's host has lowered the TTL of a pod's packet, and so has its engine if the tunnel counts as a hop.
  const hops = Number(sender?.pod !== undefined || sender?.isUnknownPod === true) + Number(!isSent && countsHop(first))
  const fromEngine = (trace: PacketTrace): Walked => {
    const trail = new Trail(network, headersIn(trace), traces.slice(traces.indexOf(trace)))
    const tunnel = endOf(network, trace)
    const isOutbound = trace.direction === 'outbound'
    return {
      trail,
      end: isOutbound ? intoTunnel(trail, tunnel, trail.destination) : fromReceiver(trail, tunnel, trace),
    }
  }
  const whole = sender && send(new Trail(network, withTtlChanged(recorded, hops), traces), sender)
  const walked = whole === undefined || whole.trail.unusedTraces.has(first) ? fromEngine(first) : whole
  const way = walkedWay(walked, summarizePacket(first.inner)?.echo?.isReply ? 'reply' : 'request', journey)
  if (second !== undefined && walked.trail.unusedTraces.has(second)) {
    const { trail, end } = fromEngine(second)
    const sent = way.stops.slice(0, way.stops.findLastIndex(({ evidence }) => evidence === 'observed') + 1)
    return { network, ways: [{ ...way, stops: [...sent, ...trail.stops], end }] }
  }
  const isLost = journey.verdict === 'lost' && second === undefined && way.stops.at(-1)!.place !== 'nic'
  return { network, ways: [isLost ? stoppedBy(way, { where: 'link', step: 'underlay', text: '' }) : way] }
}

function countsHop({ node }: PacketTrace): boolean {
  return node.encapsulation === 'udp'
}

/** Returns the packet as an engine has got it. */
function headersIn({ node, inner, frames }: PacketTrace): StopHeader[] {
  const length = frames.length > 1 ? behindTunnelHeader(node, frames[0])?.length : undefined
  return recordedHeaders(inner && { ...inner, length: length ?? inner.length })
}
