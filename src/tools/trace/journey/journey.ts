// A journey: the traces of one packet on all traced nodes, and how it ended.
import type { DropReason } from '../../../../dataplane/index.ts'
import { type AddressNames, type PacketTrace, stepsOfKind, type TracedNode } from '../packet-trace.ts'

/** `sent`: what happened behind the sender is not known. `lost`: the receiver was traced, and did not get it in time. */
export const JOURNEY_VERDICTS = ['delivered', 'sent', 'dropped', 'lost', 'incomplete'] as const
export type JourneyVerdict = (typeof JOURNEY_VERDICTS)[number]

export interface Journey {
  /** The sender's trace and the receiver's trace of each frame that arrived; or one trace of the receiver alone. */
  readonly traces: readonly [PacketTrace, ...PacketTrace[]]
  /** Of a super-packet: the worst verdict of its segments. */
  readonly verdict: JourneyVerdict
  /** `null` unless the verdict is `dropped`. */
  readonly reason: DropReason | null
}

/** A traced node, and which of its packets the trace holds. */
export interface Coverage {
  readonly node: TracedNode
  /** The outer addresses by which peers know the node, as text. */
  readonly addresses: readonly string[]
  /** Nanoseconds since 1970 from which no record is missing. */
  sinceNs: bigint
  /** Nanoseconds since 1970 at which recording ended; `null` while it runs. */
  untilNs: bigint | null
  /** Times without a heartbeat of the daemon, nanoseconds since 1970, oldest first. Packets and records were delayed. */
  readonly stalls: { readonly sinceNs: bigint; untilNs: bigint }[]
  /** Nodes with equal text record the same packets; empty for all packets; `null` if it depends on the node. */
  readonly selection: string | null
}

export interface JourneySource {
  readonly coverage: readonly Coverage[]
  readonly names: AddressNames
  /** Can be iterated once. Memory stays bounded however slowly that happens. */
  readonly journeys: AsyncIterable<Journey> | Iterable<Journey>
  /** Number of records that daemons discarded so far because the reader was too slow. */
  readonly lostRecords: number
}

/** `isReceiverTraced`: a frame without a trace of the receiver did not arrive. */
export function journeyOf(traces: Journey['traces'], isReceiverTraced = false): Journey {
  const [first, ...arrivals] = traces
  const reason = traces.find((trace) => trace.reason !== null)?.reason ?? null
  if (reason !== null) return { traces, verdict: 'dropped', reason }
  if (traces.some(({ verdict }) => verdict === 'incomplete')) return { traces, verdict: 'incomplete', reason }
  if (first.direction === 'inbound' || arrivals.length === first.frames.length) {
    return { traces, verdict: 'delivered', reason }
  }
  return { traces, verdict: isReceiverTraced ? 'lost' : 'sent', reason }
}

/** Returns whether the packet is known not to have arrived. */
export function hasFailed({ verdict }: Journey): boolean {
  return verdict === 'dropped' || verdict === 'lost'
}

/** Returns whether a receiver found a wrong TCP or UDP checksum. The engine delivers such a packet, and the pod discards it. */
export function isDamaged({ traces }: Journey): boolean {
  return traces.some(({ steps }) => stepsOfKind(steps, 'checksum').some(({ verdict }) => verdict === 'bad'))
}

/** Orders journeys by their first steps. */
export function byStart(a: Journey, b: Journey): number {
  return Number(a.traces[0].timeNs - b.traces[0].timeNs)
}
