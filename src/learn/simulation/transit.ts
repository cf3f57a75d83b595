// One packet on its path through a simulated cluster, and what the views show of the packets of an action.
import { memoizeByObject } from '../../base/memoize.ts'
import { type Journey, journeyOf } from '../../tools/trace/journey/journey.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import type { Network } from '../../tools/web/path/network.ts'
import { legOf, type Trip } from '../../tools/web/path/trip.ts'
import { LANGUAGES, type Texts } from '../../tools/web/texts/languages.ts'
import type { DropCause } from '../../tools/why/hops/hop.ts'
import type { HopList } from '../../tools/why/hops/hop-list.ts'
import type { Decision } from '../../tools/why/path.ts'
import type { HostState } from './cluster-state.ts'
import { ipFlagsOf, type PodMessage } from './pod-packets.ts'
import type { TunnelDatagram } from './simulated-host.ts'

/** Says why a packet is dropped outside an engine. */
export type DropExplanation = (words: Texts['simulation']['discards']) => Pick<Decision, 'text' | 'remedy'>

/** A packet or a fragment. */
export interface Transit {
  /** `request`: from the client to the server. */
  readonly leg: 'request' | 'reply'
  readonly message: PodMessage
  /** The packet whose arrival has caused this one. */
  readonly answered: Transit | null
  /** True if the client has sent to an address outside the pod network. */
  readonly isOutside: boolean
  /** The hops so far. */
  readonly path: HopList
  /** The trace of the sender, then that of the receiver. Includes the traces of engines that stand for a kernel. */
  readonly traces: PacketTrace[]
  /** The IP packet; as it was made, with the TTL that it has behind the route of its host. */
  bytes: Uint8Array
  /** The packet inside its tunnel; `null` outside. */
  datagram: TunnelDatagram | null
  /** The address by which the packet is routed outside its tunnel. */
  destination: string
  /** The host that has given a request its own source address, and gives the reply the address of the pod. */
  masqueradedBy: HostState | null
  /** The host that has sent the packet to the underlay or into its tunnel. */
  from?: HostState
  /** The host to which the underlay carries the packet. */
  to?: HostState
  /** True for the later one of two copies that a link has delivered. */
  isDuplicate?: boolean
  explanation?: DropExplanation
}

export interface SendReport {
  /** In the order of sending; at least one. */
  readonly transits: readonly Transit[]
  /** Exchanges that came to their end. */
  readonly completed: number
  readonly isComplete: boolean
}

export function discard(transit: Transit, reason: DropCause, explanation: DropExplanation): void {
  // A trip outlasts a change of the page's language.
  const translations: Record<string, string> = Object.fromEntries(
    Object.entries(LANGUAGES).map(([code, { texts }]) => [code, explanation(texts.simulation.discards).text]),
  )
  transit.explanation = explanation
  transit.path.drop(reason, { detail: translations.en!, translations })
}

export function isDropped({ path }: Transit): boolean {
  return path.followed.end === 'dropped'
}

/** Returns what a trace of the daemons shows of a packet. It shows nothing of a kernel's VTEP. */
const tracedJourney = memoizeByObject(({ from, to, traces: [sent, arrived] }: Transit): Journey | null => {
  if (sent === undefined) return null
  const isReceiverTraced = to?.dataplane !== 'kernel'
  const arrivals = isReceiverTraced && arrived !== undefined ? ([arrived] as const) : null
  if (from?.dataplane === 'kernel') return arrivals && journeyOf(arrivals)
  return journeyOf([sent, ...(arrivals ?? [])], isReceiverTraced)
})

/** Returns the entry in the list of packets, if it has one. A trace takes a duplicate for a packet of an unknown sender. */
export function listedJourneys(transit: Transit): Journey[] {
  const journey = tracedJourney(transit)
  if (journey === null) return []
  if (!transit.isDuplicate) return [journey]
  return journey.traces.filter(({ direction }) => direction === 'inbound').map((trace) => journeyOf([trace]))
}

/**
 * Returns the request and the reply that stand for an action. After a failure these are the first dropped packet and, if
 * that is a reply, its request. Otherwise they are the largest request and the next reply.
 */
export function shownTransits({ transits, isComplete }: SendReport): Transit[] {
  const dropped = isComplete ? undefined : transits.find(isDropped)
  if (dropped !== undefined) return dropped.leg === 'request' ? [dropped] : [dropped.answered!, dropped]
  const arrived = transits.filter((transit) => !isDropped(transit))
  const requests = arrived.filter(({ leg }) => leg === 'request')
  const largest = requests.reduce((best, request) => (request.bytes.length > best.bytes.length ? request : best))
  const reply = arrived.slice(arrived.indexOf(largest)).find(({ leg }) => leg === 'reply')
  return reply === undefined ? [largest] : [largest, reply]
}

/** `network` has the tables that the packets have met. */
export function tripOfSend(network: Network, report: SendReport): Trip {
  const ways = shownTransits(report).map((transit) => ({
    ...legOf(network, transit.leg, transit.path.followed, tracedJourney(transit)),
    flags: ipFlagsOf(transit.bytes),
  }))
  return { network, ways }
}
