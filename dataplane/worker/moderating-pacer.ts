// Interrupt moderation. A link delivers a transfer packet by packet, and a fast worker would wake for each. So it pauses before
// it waits, and its next turn moves a batch.
import { RateComparison } from './rate-comparison.ts'
import type { Pacer, ThreadScheduler, Traffic, Waits } from './waiting.ts'

export const PAUSE_US = 500
/** At a lower rate a pause gathers no batch, and at a higher one batches form by themselves. Bytes per millisecond. */
const MIN_RATE = 4000
const MAX_RATE = 140_000
/** The rate is a moving average over this time, and a request prevents pauses for as long. Milliseconds. */
const RECENT_MS = 2
/** Pauses lengthen the round trip, which slows a transfer with a small window. It must keep this share of its rate. */
const MIN_KEPT_RATE = 0.9

export class ModeratingPacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  readonly #traffic: Traffic
  readonly #next: Pacer
  readonly #comparison: RateComparison
  #rate = 0
  #lastRequestMs = 0
  /** The traffic as of the last wait. */
  readonly #last = { nowMs: 0, transferBytes: 0, requestBytes: 0 }

  /** `next` does the waiting. */
  constructor(scheduler: ThreadScheduler, traffic: Traffic, next: Pacer) {
    this.#scheduler = scheduler
    this.#traffic = traffic
    this.#next = next
    this.#comparison = new RateComparison(traffic, MIN_KEPT_RATE)
  }

  wait(waits: Waits, timeoutMs: number): number {
    this.#measure()
    const hasRequests = this.#traffic.nowMs - this.#lastRequestMs < RECENT_MS
    if (hasRequests) return this.#next.wait(waits, timeoutMs)
    const mayPause = timeoutMs > 0 && this.#rate >= MIN_RATE && this.#rate <= MAX_RATE
    if (mayPause && this.#comparison.nextWait()) this.#scheduler.sleep(PAUSE_US)
    return waits.wait(timeoutMs)
  }

  #measure(): void {
    const { nowMs, meter } = this.#traffic
    const last = this.#last
    this.#rate = (this.#rate * RECENT_MS + meter.transferBytes - last.transferBytes) / (RECENT_MS + nowMs - last.nowMs)
    if (meter.requestBytes !== last.requestBytes) this.#lastRequestMs = nowMs
    last.nowMs = nowMs
    last.transferBytes = meter.transferBytes
    last.requestBytes = meter.requestBytes
  }
}
