// How many milliseconds of data the card's queue holds, for all peers and workers.
//
// A short queue must not cost throughput. It does on cards that need a deeper one, such as Wi-Fi, and if other traffic shares the
// FIFO, where each sender's rate follows its share of the queue. So the depth is found by trial. A cycle has four windows of time
// with the limits, and one with twice the limits. If the last one is faster, the depth rises. Otherwise it is halved.
// The windows are multiples of the host's monotonic clock, so that all workers and daemons of a host try together.
import { CARD } from '../../driver/shared-sends.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'

/** The queue must last while the worker sleeps. */
export const MIN_DEPTH_MS = 3
/** The depth before the first trial. It holds the two aggregates that a Wi-Fi card has in flight. */
const FIRST_DEPTH_MS = 12
const MAX_DEPTH_MS = 200
const WINDOW_MS = 100
const WINDOWS = 5
const DOUBLED_WINDOW = WINDOWS - 1
/** The doubled depth stays if it raises the rate by this factor. */
const MIN_GAIN = 1.08
/** A depth that has proved useful stays for this time, before half of it is tried again. */
const KEPT_MS = 4000
/** A worker that holds packets back takes a turn every millisecond, unless it lacks a CPU. */
const LATE_MS = 10
/** After so much time without a result, the trials start again. */
const FORGET_MS = 1000
/** The rate of a window in which the limits did not always hold packets back. No other rate compares with it. */
const UNKNOWN = Number.NaN

export class QueueDepth {
  milliseconds = FIRST_DEPTH_MS
  /** 2 while twice the limits are tried, else 1. */
  factor = 1
  readonly #clock: TrafficMeter
  readonly #shared: Float64Array
  #boundMs = Number.NEGATIVE_INFINITY
  #window = 0
  /** A window is measured from one departure of bytes to another, because they leave in lumps. */
  #windowStartMs = Number.NEGATIVE_INFINITY
  #drainedMs = Number.NEGATIVE_INFINITY
  #windowBytes = 0
  #hasBound = false
  /** True if the worker has left the card idle in this cycle. A gain then says nothing about the card. */
  #wasLate = false
  /** The highest rate of this cycle before the doubling, in bytes per millisecond. */
  #plainRate = UNKNOWN

  /** `shared` has the cells of {@link CARD}. The first worker to end a cycle decides for all. */
  constructor(clock: TrafficMeter, shared: Float64Array) {
    this.#clock = clock
    this.#shared = shared
  }

  /** `drainedBytes` have left since the last call, for all peers: one peer's gain at the cost of another is no reason for a longer queue. */
  update(drainedBytes: number, isBinding: boolean): void {
    const { nowMs } = this.#clock
    const shared = this.#shared
    const window = Math.floor(nowMs / WINDOW_MS) % WINDOWS
    this.#windowBytes += drainedBytes
    if (drainedBytes > 0) this.#drainedMs = nowMs
    if (window !== this.#window) {
      this.#endWindow()
      this.#window = window
      this.#windowStartMs = this.#drainedMs
      this.#windowBytes = 0
      this.#hasBound = true
    }
    if (this.#hasBound && nowMs - this.#boundMs > LATE_MS && window !== DOUBLED_WINDOW) this.#wasLate = true
    if (isBinding) this.#boundMs = nowMs
    else this.#hasBound = false
    const isCurrent = nowMs < Math.max(shared[CARD.decidedMs]! + FORGET_MS, shared[CARD.keptUntilMs]!)
    this.milliseconds = isCurrent ? shared[CARD.depthMs]! : FIRST_DEPTH_MS
    this.factor = window === DOUBLED_WINDOW ? 2 : 1
  }

  #endWindow(): void {
    const { nowMs } = this.#clock
    const shared = this.#shared
    const rate = this.#windowBytes / Math.max(this.#drainedMs - this.#windowStartMs, WINDOW_MS / 2)
    if (this.#window < DOUBLED_WINDOW) {
      const boundRate = this.#hasBound ? rate : UNKNOWN
      // The first window does not count, because it may still profit from the last doubling.
      this.#plainRate = this.#window <= 1 ? boundRate : Math.max(this.#plainRate, boundRate)
      return
    }
    // The doubled limits need not bind: the senders may have had too little to fill them.
    const gain = rate / this.#plainRate
    const isCertain = !this.#wasLate
    this.#plainRate = UNKNOWN
    this.#wasLate = false
    if (nowMs - this.#boundMs >= WINDOWS * WINDOW_MS || nowMs - shared[CARD.decidedMs]! < WINDOW_MS) return
    let depthMs = this.milliseconds
    const hasGained = gain > MIN_GAIN
    if (hasGained && isCertain) {
      depthMs *= 2
      shared[CARD.keptUntilMs] = nowMs + KEPT_MS
    } else if (!hasGained && nowMs >= shared[CARD.keptUntilMs]!) depthMs /= 2
    shared[CARD.depthMs] = Math.min(Math.max(depthMs, MIN_DEPTH_MS), MAX_DEPTH_MS)
    shared[CARD.decidedMs] = nowMs
  }
}
