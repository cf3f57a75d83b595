// The flows that compete for the same room: outbound those to one peer, inbound all. They take turns as in fq_codel (RFC 8290 §4.2).
//
// A flow sends while it has credit, then goes to the end of its line and gets another quantum. A flow without waiting packets is in
// no line: it earns credit as fast as a waiting flow sends, and while that credit lasts, its packets do not wait at all, or go first.
// Such a flow is *sparse*.
//
// A flow is *young* until it has sent an initial window, which it gets as credit, and young flows go before the others too. There can
// be any number of them, so together they get at most a quarter of the lane while established flows wait. Those that wait for the first
// time come last among them, because most flows of a scan never return.
import { DOUBLE_ZERO } from '../../memory/double.ts'
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import { type Budget, QUANTUM_BYTES } from './budget.ts'
import { Chain } from './chain.ts'

/** The initial window of TCP (RFC 6928). A sparse flow can save up at least this much credit. */
const INITIAL_WINDOW_BYTES = 15_000
/** Established flows send so many bytes for each one of the young flows, about as they would in a FIFO beside short uploads. */
const ESTABLISHED_WEIGHT = 3

export class Flow {
  /** The state of flow-table.ts. */
  hash = 0
  lastUse = DOUBLE_ZERO
  isTcp = false
  /** The lane in which the flow waits, or `null` while none of its packets waits. */
  lane: Lane | null = null
  line: Chain<Flow> | null = null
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
  /** What is left of its initial window. */
  youthBytes = INITIAL_WINDOW_BYTES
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

  get isNew(): boolean {
    return this.youthBytes === INITIAL_WINDOW_BYTES
  }

  /** Makes it another flow. It must not wait. */
  reset(hash: number): void {
    this.hash = hash
    this.youthBytes = INITIAL_WINDOW_BYTES
    this.share = Number.NEGATIVE_INFINITY
    this.floodsUntilMs = Number.NEGATIVE_INFINITY
    this.sparedUntilMs = Number.NEGATIVE_INFINITY
  }
}

export class Lane {
  next: Lane | null = null
  readonly budget: Budget
  /** The number of flows that wait. */
  flows = 0
  /** When a packet that had waited last left. */
  releasedMs = Number.NEGATIVE_INFINITY
  /** The three lines, in their order. */
  readonly #sparse = new Chain<Flow>()
  readonly newcomers = new Chain<Flow>()
  readonly #established = new Chain<Flow>()
  /** The bytes that a flow could have sent so far, had it always been waiting. */
  #share = DOUBLE_ZERO
  /** What the established flows that wait must send to make up for the young ones. */
  #owedBytes = 0

  constructor(budget: Budget) {
    this.budget = budget
  }

  /** What the flow whose turn it is may still send in this turn. */
  get room(): number {
    return this.budget.left(this.#line() !== this.#established)
  }

  /** Gives the sparse flows credit for a turn with room to spare. Beside waiting flows it is little, or a download would overtake them. */
  refill(): void {
    this.#share += this.flows === 0 ? QUANTUM_BYTES : INITIAL_WINDOW_BYTES
  }

  /** Returns whether a packet of `bytes` need not wait, and charges it to its flow if so. */
  tryToPass(flow: Flow, bytes: number): boolean {
    if (flow.lane !== null) return false
    flow.credit = Math.min(flow.credit + Math.max(this.#share - flow.share, 0), this.#maxCredit()) | 0
    flow.share = this.#share
    if (flow.credit <= 0 || (flow.youthBytes > 0 && this.#owesTurn())) return false
    if (flow.isNew && this.flows > this.#established.length) return false
    // The kernel's overhead makes a few small packets look like a long queue.
    if (!this.budget.admits(bytes, bytes < LARGE_PACKET_BYTES ? INITIAL_WINDOW_BYTES : 0)) return false
    this.#charge(flow, bytes)
    return true
  }

  /** Adds a flow that begins to wait. */
  add(flow: Flow): void {
    flow.lane = this
    this.flows += 1
    const isSparse = flow.credit > 0 || flow.youthBytes > 0
    enqueue(flow, flow.isNew ? this.newcomers : isSparse ? this.#sparse : this.#established)
  }

  /** Removes a flow whose last packet has left. */
  remove(flow: Flow): void {
    flow.lane = null
    flow.share = this.#share
    this.flows -= 1
    flow.line!.remove(flow)
  }

  /** Returns the flow whose turn it is. The lane must have one. */
  nextFlow(): Flow {
    const { quantumBytes } = this.budget
    for (;;) {
      const line = this.#line()
      const flow = line.first!
      // A waiting flow keeps no more than one quantum, which may have shrunk.
      flow.credit = Math.min(flow.credit, quantumBytes)
      if (flow.credit > 0) return flow
      flow.credit += quantumBytes
      enqueue(line.shift(), flow.youthBytes > 0 ? line : this.#established)
    }
  }

  /** Charges bytes that have waited. Returns whether they have ended the flow's turn. */
  countReleased(flow: Flow, bytes: number): boolean {
    // The newcomers count as one.
    this.#share += bytes / (this.flows - Math.max(this.newcomers.length - 1, 0))
    this.#charge(flow, bytes)
    if (flow.credit <= 0) flow.hasUsedTurn = flow.line === this.#established
    return flow.credit <= 0
  }

  /** Returns the waiting flow with the most bytes, or `rival` if that has more. */
  longestFlow(rival: Flow): Flow {
    return longestOf(this.#established, longestOf(this.newcomers, longestOf(this.#sparse, rival)))
  }

  #maxCredit(): number {
    return Math.max(this.budget.quantumBytes, INITIAL_WINDOW_BYTES)
  }

  #owesTurn(): boolean {
    return this.#established.length > 0 && this.#owedBytes > ESTABLISHED_WEIGHT * this.#maxCredit()
  }

  #line(): Chain<Flow> {
    if (this.#established.length === this.flows || this.#owesTurn()) return this.#established
    return this.#sparse.length > 0 ? this.#sparse : this.newcomers
  }

  #charge(flow: Flow, bytes: number): void {
    const youngBytes = Math.min(bytes, flow.youthBytes)
    const owedBytes = this.#owedBytes + ESTABLISHED_WEIGHT * youngBytes - (bytes - youngBytes)
    this.#owedBytes = this.#established.length === 0 ? 0 : Math.max(owedBytes, 0)
    flow.youthBytes -= youngBytes
    flow.credit -= bytes
    this.budget.spend(bytes)
  }
}

function enqueue(flow: Flow, line: Chain<Flow>): void {
  flow.line = line
  line.push(flow)
}

function longestOf(line: Chain<Flow>, rival: Flow): Flow {
  let longest = rival
  for (let flow = line.first; flow !== null; flow = flow.next) if (flow.bytes > longest.bytes) longest = flow
  return longest
}
