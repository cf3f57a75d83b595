// The flows that compete for the same room: outbound those to one peer, inbound all. They take turns as in fq_codel (RFC 8290 §4.2).
//
// A flow sends while it has credit, then goes to the end of the line and gets another quantum. A flow that has just begun to wait
// goes first. A flow without waiting packets is in no line: it earns credit as fast as a waiting flow sends, and while that credit
// lasts, its packets do not wait at all. Such a flow is *sparse*.
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import { Chain } from './chain.ts'

/** The unit of the scheduler, a little less than a full super-packet. */
export const SUPER_PACKET_BYTES = 60_000
/** The largest quantum. A request waits for so much of a download; with less, the download needs more system calls. */
export const QUANTUM_BYTES = 3 * SUPER_PACKET_BYTES
/** The initial window of TCP (RFC 6928). A sparse flow can save up at least this much credit. */
const INITIAL_WINDOW_BYTES = 15_000
/** Room that no turn uses up. */
export const UNLIMITED_BYTES = 2 ** 29

export class Flow {
  isTcp = false
  /** The lane in which the flow waits, or `null` while none of its packets waits. */
  lane: Lane | null = null
  next: Flow | null = null
  /** The offsets of its first and last waiting record, and the bytes that still have to leave. */
  firstRecord = 0
  lastRecord = 0
  bytes = 0
  /** The segments of the first record that have already left, and their payload. */
  sentSegments = 0
  sentBytes = 0

  /** The bytes that it may send before the other flows have their turn; the "deficit" of RFC 8290. */
  credit = 0
  /** The lane's `share` when the flow last earned credit. */
  share = Number.NEGATIVE_INFINITY

  /** When its queue was last empty, the backlog's total of released bytes at that time, and the most `bytes` since then. */
  emptyMs = Number.NEGATIVE_INFINITY
  emptyAtBytes = Number.NEGATIVE_INFINITY
  maxBytes = 0
  /** True if it has used up a whole quantum since then. */
  hasUsedTurn = false
  /** Until when it counts as a flood. */
  floodsUntilMs = Number.NEGATIVE_INFINITY
  /** Until when it gets no further congestion signal. */
  sparedUntilMs = Number.NEGATIVE_INFINITY
}

export class Lane {
  next: Lane | null = null
  quantumBytes = QUANTUM_BYTES
  /** What the present turn may still send: of all flows, and of those that go first. Set by the owner. */
  room = UNLIMITED_BYTES
  sparseRoom = UNLIMITED_BYTES
  /** What its waiting flows may send even without any room. Set by the owner. */
  leastRoom = 0
  /** When the lane's packets last had to wait for the network card, and not just for the worker. Set by the owner. */
  heldMs = Number.NEGATIVE_INFINITY
  /** True while the lane competes with other traffic in the card's FIFO, where a smaller window would only cost rate. Set by the owner. */
  needsWholeWindows = false
  /** When a packet that had waited last left. */
  releasedMs = Number.NEGATIVE_INFINITY
  readonly newFlows = new Chain<Flow>()
  readonly oldFlows = new Chain<Flow>()
  /** The bytes that a flow could have sent so far, had it always been waiting. */
  #share = 0

  get flows(): number {
    return this.newFlows.length + this.oldFlows.length
  }

  /** Gives the sparse flows credit for a turn with room to spare. Beside waiting flows it is little, or a download would overtake them. */
  refill(): void {
    this.#share += this.flows === 0 ? QUANTUM_BYTES : INITIAL_WINDOW_BYTES
  }

  /** Returns whether a packet of `bytes` need not wait, and charges it to its flow if so. */
  tryToPass(flow: Flow, bytes: number, sharedRoom: number): boolean {
    if (flow.lane !== null) return false
    const earned = Math.max(this.#share - flow.share, 0)
    flow.credit = Math.min(flow.credit + earned, Math.max(this.quantumBytes, INITIAL_WINDOW_BYTES)) | 0
    flow.share = this.#share
    // The kernel's overhead makes a few small packets look like a long queue.
    const room = this.sparseRoom + (bytes < LARGE_PACKET_BYTES ? INITIAL_WINDOW_BYTES : 0)
    if (flow.credit <= 0 || bytes > Math.min(room, sharedRoom)) return false
    this.#charge(flow, bytes)
    return true
  }

  /** Adds a flow that begins to wait. */
  add(flow: Flow): void {
    flow.lane = this
    if (flow.credit > 0) this.newFlows.push(flow)
    else this.oldFlows.push(flow)
  }

  /** Removes a flow whose last packet has left. */
  remove(flow: Flow): void {
    flow.lane = null
    flow.share = this.#share
    if (!this.newFlows.remove(flow)) this.oldFlows.remove(flow)
  }

  /** Returns the flow whose turn it is. The lane must have one. */
  nextFlow(): Flow {
    for (;;) {
      const line = this.newFlows.length > 0 ? this.newFlows : this.oldFlows
      const flow = line.first!
      // A waiting flow keeps no more than one quantum, which may have shrunk.
      flow.credit = Math.min(flow.credit, this.quantumBytes)
      if (flow.credit > 0) return flow
      flow.credit += this.quantumBytes
      this.oldFlows.push(line.shift())
    }
  }

  /** Charges bytes that have waited. */
  countReleased(flow: Flow, bytes: number): void {
    this.#share += bytes / this.flows
    this.leastRoom -= bytes
    this.#charge(flow, bytes)
  }

  /** Returns the waiting flow with the most bytes, or `rival` if that has more. */
  longestFlow(rival: Flow): Flow {
    return longestFrom(this.oldFlows.first, longestFrom(this.newFlows.first, rival))
  }

  #charge(flow: Flow, bytes: number): void {
    flow.credit -= bytes
    this.room -= bytes
    this.sparseRoom -= bytes
  }
}

function longestFrom(first: Flow | null, rival: Flow): Flow {
  let longest = rival
  for (let flow = first; flow !== null; flow = flow.next) if (flow.bytes > longest.bytes) longest = flow
  return longest
}
