// Finds by trial how deep a card's queue must be for the full rate; this is rule 4 of card-limit.ts. A cycle has four windows of
// time with the limit, and one with twice the limit. If the last one is faster, the floor of the limit rises. Otherwise it falls.
import { MAX_SEND_QUEUE_BYTES } from '../../driver/send-queues.ts'
import type { TrafficMeter } from './traffic-meter.ts'

const WINDOW_MS = 100
const WINDOWS = 5
const DOUBLED_WINDOW = WINDOWS - 1
/** The doubled limit stays if it raises the rate by this factor. With a large gain it is doubled once more. */
const MIN_GAIN = 1.08
const LARGE_GAIN = 1.5
/** A floor that has proved useful stays for this time, before half of it is tried again. */
const KEPT_MS = 4000
/** After so much time without holding packets back, the trials start again. */
const FORGET_MS = 1000
/** The rate of a window in which the limit did not always hold packets back. No other rate compares with it. */
const UNKNOWN = Number.NaN

export class LimitTrials {
  readonly #clock: TrafficMeter
  #floorBytes = 0
  #isUntried = true
  #keptUntilMs = Number.NEGATIVE_INFINITY
  #boundMs = Number.NEGATIVE_INFINITY
  #window = 0
  /** A window is measured from one departure of bytes to another, because they leave in lumps. */
  #windowStartMs = Number.NEGATIVE_INFINITY
  #drainedMs = Number.NEGATIVE_INFINITY
  #windowBytes = 0
  #hasBound = false
  /** The highest rate of this cycle before the doubling, in bytes per millisecond. */
  #plainRate = UNKNOWN

  constructor(clock: TrafficMeter) {
    this.#clock = clock
  }

  /** Takes the floor that a new measurement of the rate suggests. It counts until the first trial of a transfer has ended. */
  suggest(floorBytes: number): void {
    if (this.#isUntried) this.#floorBytes = Math.min(Math.max(this.#floorBytes, floorBytes), MAX_SEND_QUEUE_BYTES)
  }

  reset(): void {
    this.#floorBytes = 0
    this.#isUntried = true
    this.#keptUntilMs = Number.NEGATIVE_INFINITY
  }

  /**
   * Takes the limit that the rate suggests, and returns the limit to use. `drainedBytes` have left since the last call, for all
   * peers with a limit: one peer's gain at the cost of another is no reason for a longer queue.
   */
  update(shortBytes: number, drainedBytes: number, isBinding: boolean): number {
    const { nowMs } = this.#clock
    const window = Math.floor(nowMs / WINDOW_MS) % WINDOWS
    this.#windowBytes += drainedBytes
    if (drainedBytes > 0) this.#drainedMs = nowMs
    if (window !== this.#window) {
      this.#endWindow(shortBytes)
      this.#window = window
      this.#windowStartMs = this.#drainedMs
      this.#windowBytes = 0
      this.#hasBound = true
    }
    if (isBinding) this.#boundMs = nowMs
    else this.#hasBound = false
    if (!this.#isUntried && nowMs >= Math.max(this.#boundMs + FORGET_MS, this.#keptUntilMs)) this.reset()
    return (window === DOUBLED_WINDOW ? 2 : 1) * Math.max(shortBytes, this.#floorBytes)
  }

  #endWindow(shortBytes: number): void {
    const { nowMs } = this.#clock
    const rate = this.#windowBytes / Math.max(this.#drainedMs - this.#windowStartMs, WINDOW_MS / 2)
    if (this.#window < DOUBLED_WINDOW) {
      const boundRate = this.#hasBound ? rate : UNKNOWN
      // The first window does not count, because it may still profit from the last doubling.
      this.#plainRate = this.#window <= 1 ? boundRate : Math.max(this.#plainRate, boundRate)
      return
    }
    // The doubled limit need not bind: the senders may have had too little to fill it.
    const gain = rate / this.#plainRate
    const hasBoundInCycle = nowMs - this.#boundMs < WINDOWS * WINDOW_MS
    this.#plainRate = UNKNOWN
    if (gain > MIN_GAIN) {
      const factor = gain > LARGE_GAIN ? 4 : 2
      this.#floorBytes = Math.min(factor * Math.max(shortBytes, this.#floorBytes), MAX_SEND_QUEUE_BYTES)
      this.#keptUntilMs = nowMs + KEPT_MS
      this.#isUntried = false
    } else if (hasBoundInCycle && nowMs >= this.#keptUntilMs && this.#floorBytes > shortBytes) {
      this.#floorBytes >>= 1
      this.#isUntried = false
    }
  }
}
