// Finds out that traffic outside the tunnel fills the card's FIFO. Each sender's rate then follows its share of the queue, so
// holding back gains nothing and would starve the tunnel.
//
// The sign is that a short queue takes long to drain, while the rate of all peers and workers together has collapsed. The limits are
// then lifted for a while. The pauses end on multiples of the host's monotonic clock, so that two dataplanes on one card try their
// limits together, and do not mistake each other for other traffic forever.
import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import { CARD } from '../../driver/shared-sends.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'

/** A short queue that takes so long to drain waits behind something else. */
export const SLOW_MS = 50
/** The rate has collapsed below this share of its peak, and below this rate in bytes per millisecond, which is 1.5 Mbit/s. */
const PEAK_SHARE = 1 / 3
const MIN_RATE = 187
/** The peak is measured over this time. It is forgotten when no packet has been held back for FORGET_MS. */
const PEAK_MS = 500
const FORGET_MS = 1000
/** Of a longer gap between two turns, the rest is the worker's fault. */
const MAX_GAP_MS = 10
/** A pause lasts four times as long each time that the limits prove harmful again. */
const MIN_PAUSE_MS = 1000
const MAX_PAUSE_MS = 16_000
/** Limits that have done no harm for this time begin again with the shortest pause. */
const PROVEN_MS = 3000

export class OtherTraffic {
  readonly #clock: TrafficMeter
  readonly #shared: Float64Array
  #pauseMs = MIN_PAUSE_MS
  #turnMs = Number.NEGATIVE_INFINITY
  #heldMs = Number.NEGATIVE_INFINITY
  #peakRate = 0
  #windowStartMs = Number.NEGATIVE_INFINITY
  #windowBytes = 0
  /** By how many bytes the card lags behind the least rate that is no collapse. */
  #missingBytes = 0

  /** `shared` has the cells of {@link CARD}. */
  constructor(clock: TrafficMeter, shared: Float64Array) {
    this.#clock = clock
    this.#shared = shared
  }

  get liftsLimits(): boolean {
    return this.#clock.nowMs < this.#shared[CARD.liftedUntilMs]!
  }

  /** True while the limits are lifted, and until they have been tried again without harm. */
  get isSuspected(): boolean {
    return this.#clock.nowMs < this.#shared[CARD.liftedUntilMs]! + PROVEN_MS
  }

  /** `drainedBytes` have left since the last turn. `isSlow` says that a limit holds packets back behind bytes older than SLOW_MS. */
  update(drainedBytes: number, isHolding: boolean, isSlow: boolean): void {
    const { nowMs } = this.#clock
    this.#measurePeak(drainedBytes)
    if (isHolding) this.#heldMs = nowMs
    else if (nowMs - this.#heldMs >= FORGET_MS && !this.isSuspected) this.#peakRate = 0
    const leastRate = Math.max(PEAK_SHARE * this.#peakRate, MIN_RATE)
    const expectedBytes = leastRate * Math.min(nowMs - this.#turnMs, MAX_GAP_MS)
    this.#turnMs = nowMs
    // A whole batch leaves at once, and a slow card then pauses.
    const toleratedBytes = MAX_DATAGRAM_BYTES + leastRate * SLOW_MS
    const missingBytes = isHolding && !this.liftsLimits ? this.#missingBytes + expectedBytes - drainedBytes : 0
    this.#missingBytes = Math.min(Math.max(missingBytes, 0), toleratedBytes)
    if (missingBytes < toleratedBytes || !isSlow) return
    this.#pauseMs = this.isSuspected ? Math.min(4 * this.#pauseMs, MAX_PAUSE_MS) : MIN_PAUSE_MS
    this.#shared[CARD.liftedUntilMs] = (Math.floor(nowMs / this.#pauseMs) + 1) * this.#pauseMs
    this.#peakRate = 0
  }

  #measurePeak(drainedBytes: number): void {
    const elapsedMs = this.#clock.nowMs - this.#windowStartMs
    this.#windowBytes += drainedBytes
    if (elapsedMs < PEAK_MS) return
    this.#peakRate = Math.max(this.#peakRate, this.#windowBytes / elapsedMs)
    this.#windowStartMs = this.#clock.nowMs
    this.#windowBytes = 0
  }
}
