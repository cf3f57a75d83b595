// Matches the frames that one node sent with those that another received, by their bytes: the underlay does not change
// a UDP payload. Traces may come in any order.
//
// Packets carry no trace ID, because the wire format is flannel's. So a sent frame and a received frame count as the same if
// their packet ID, length, captured bytes and receiver are equal, and they are at most `--max-delay` apart. Identical frames
// are matched in order. If the underlay changes a frame, it appears twice: as lost on the sender, and as a separate packet on
// the receiver.
//
// A wrong claim of loss makes the operator search the wrong network. So a packet gets the verdict `lost` only if the receiver
// would certainly have recorded it. All of this must hold:
//
// - The receiver was traced for the whole delay, and its filter matches the packet.
// - None of the receiver's records is missing.
// - The receiver's workers wrote a heartbeat after the delay, which shows that they were running.
//
// Otherwise the verdict is `sent`. The delay is measured by the times in the records, so a slow reader does not cause false
// losses.

import { type BpfMatcher, type BpfProgram, bpfMatcher, formatAddress } from '../../../../dataplane/index.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { behindTunnelHeader, type PacketTrace, stepsOfKind, type TunnelFrame } from '../packet-trace.ts'
import { type Coverage, type Journey, journeyOf } from './journey.ts'

/** Frames that wait for their counterpart; beyond that the oldest are released without a claim of loss. */
const MAX_WAITING = 20_000

interface Waiting {
  readonly trace: PacketTrace
  readonly receiver: Coverage
  /** The nodes that may have a trace of the packet. */
  readonly ends: readonly Coverage[]
  readonly arrivals: PacketTrace[]
  readonly frames: WaitingFrame[]
}

interface WaitingFrame {
  readonly owner: Waiting
  readonly frame: TunnelFrame
}

/** Each method returns the journeys that it completes. */
export class JourneyMatcher {
  readonly #coverage: readonly Coverage[]
  readonly #maxDelayNs: bigint
  readonly #filter: BpfMatcher | undefined
  readonly #waiting = new Set<Waiting>()
  /** By packet ID, oldest first. */
  readonly #frames = { outbound: new Map<number, Set<WaitingFrame>>(), inbound: new Map<number, Set<WaitingFrame>>() }
  #frameCount = 0
  /** Time of the newest received frame that was released for lack of room. */
  #evictedNs = 0n

  /**
   * @param maxDelayMs bounds the delay of the underlay plus the difference between the clocks of two nodes
   * @param filter by which all nodes record, in addition to their `selection`
   */
  constructor(coverage: readonly Coverage[], maxDelayMs: number, filter?: BpfProgram) {
    this.#filter = filter && bpfMatcher(filter)
    this.#coverage = coverage
    this.#maxDelayNs = BigInt(maxDelayMs) * 1_000_000n
  }

  add(trace: PacketTrace): Journey[] {
    const receiver = this.#receiverOf(trace)
    if (receiver === undefined) return [journeyOf([trace])]
    const own: Waiting = { trace, receiver, ends: this.#endsOf(trace), arrivals: [], frames: [] }
    this.#waiting.add(own)
    this.#frameCount += trace.frames.length
    const journeys = trace.frames.flatMap((frame) => this.#match({ owner: own, frame }))
    for (const oldest of this.#waiting) {
      if (this.#frameCount <= MAX_WAITING) break
      if (oldest.trace.direction === 'inbound') this.#evictedNs = oldest.trace.timeNs
      journeys.push(this.#release(oldest, false))
    }
    return journeys
  }

  /** Tells the matcher that it has all traces up to that time, nanoseconds since 1970. */
  advance(nowNs: bigint): Journey[] {
    const journeys: Journey[] = []
    for (const waiting of this.#waiting) {
      if (waiting.trace.timeNs + this.#maxDelayNs > nowNs) break
      if (this.#deadlineNs(waiting.trace.timeNs, waiting.ends) > nowNs) continue
      journeys.push(this.#release(waiting, this.#isCovered(waiting)))
    }
    return journeys
  }

  /** Call it after setting `untilNs` of every node. */
  end(): Journey[] {
    return [...this.#waiting].map((waiting) => this.#release(waiting, this.#isCovered(waiting)))
  }

  /** Returns `undefined` if no other node can have a trace of the packet. */
  #receiverOf({ node, direction, verdict, peer, frames, steps }: PacketTrace): Coverage | undefined {
    if (this.#coverage.length < 2 || peer === null || frames.length === 0) return undefined
    const address = formatAddress(peer.address)
    const tracedPeer = this.#coverage.find(({ addresses }) => addresses.includes(address))
    if (direction === 'outbound') return verdict === 'dropped' ? undefined : tracedPeer
    // An outer source that no lease confirms may be that of a traced node behind NAT.
    const isConfirmed = stepsOfKind(steps, 'source-check')[0]?.entry?.vtep.underlayAddress === peer.address
    return tracedPeer === undefined && isConfirmed ? undefined : this.#coverage.find((traced) => traced.node === node)
  }

  #endsOf({ node, peer }: PacketTrace): readonly Coverage[] {
    const address = formatAddress(peer!.address)
    const ends = this.#coverage.filter((traced) => traced.node === node || traced.addresses.includes(address))
    return ends.length > 1 ? ends : this.#coverage
  }

  /** Returns the latest time of the counterpart of a frame. After a stall within the delay, the delay starts again. */
  #deadlineNs(timeNs: bigint, ends: readonly Coverage[]): bigint {
    let startNs = timeNs
    for (const { stalls } of ends) {
      const stall = stalls.findLast(({ sinceNs }) => sinceNs < timeNs + this.#maxDelayNs)
      if (stall !== undefined && stall.untilNs > startNs) startNs = stall.untilNs
    }
    return startNs + this.#maxDelayNs
  }

  #match(entry: WaitingFrame): Journey[] {
    const { owner, frame } = entry
    const isOutbound = owner.trace.direction === 'outbound'
    for (const other of this.#frames[isOutbound ? 'inbound' : 'outbound'].get(frame.id) ?? []) {
      if (other.owner.receiver !== owner.receiver || !this.#isSame(frame, other.frame, owner.ends)) continue
      const sender = isOutbound ? owner : other.owner
      const arrival = isOutbound ? other.owner : owner
      this.#forget(other)
      this.#remove(arrival)
      sender.arrivals.push(arrival.trace)
      return sender.arrivals.length === sender.trace.frames.length ? [this.#release(sender, true)] : []
    }
    const frames = this.#frames[owner.trace.direction]
    frames.set(frame.id, (frames.get(frame.id) ?? new Set()).add(entry))
    owner.frames.push(entry)
    return []
  }

  #isSame(a: TunnelFrame, b: TunnelFrame, ends: readonly Coverage[]): boolean {
    const [earlier, later] = a.timeNs < b.timeNs ? [a, b] : [b, a]
    if (a.length !== b.length || later.timeNs > this.#deadlineNs(earlier.timeNs, ends)) return false
    return equalBytes(a.bytes.subarray(0, b.bytes.length), b.bytes.subarray(0, a.bytes.length))
  }

  /** Returns whether the receiver would have recorded the packet. */
  #isCovered({ trace, receiver, ends }: Waiting): boolean {
    const { selection, sinceNs, untilNs } = receiver
    const sender = this.#coverage.find(({ node }) => node === trace.node)
    // A filter on lengths or flags can match a super-packet and not its segments.
    const isSameSelection = selection !== null && selection === sender?.selection && trace.frames.length === 1
    const isSelected =
      (selection === '' || isSameSelection) &&
      trace.frames.every((frame) => {
        const inner = behindTunnelHeader(trace.node, frame)
        if (inner === null || this.#filter === undefined) return true
        return this.#filter(new DataView(inner.bytes.buffer), inner.bytes.byteOffset, inner.bytes.length, inner.length)
      })
    const hasLasted = untilNs === null || this.#deadlineNs(trace.timeNs, ends) <= untilNs
    return isSelected && hasLasted && trace.timeNs >= sinceNs && trace.timeNs > this.#evictedNs
  }

  #release(waiting: Waiting, isReceiverTraced: boolean): Journey {
    this.#remove(waiting)
    return journeyOf([waiting.trace, ...waiting.arrivals], isReceiverTraced)
  }

  #remove(waiting: Waiting): void {
    this.#waiting.delete(waiting)
    this.#frameCount -= waiting.trace.frames.length
    for (const entry of waiting.frames) this.#forget(entry)
  }

  #forget(entry: WaitingFrame): void {
    const frames = this.#frames[entry.owner.trace.direction]
    const sameId = frames.get(entry.frame.id)
    if (sameId?.delete(entry) && sameId.size === 0) frames.delete(entry.frame.id)
  }
}
