// Interrupt moderation. A link delivers a transfer packet by packet, and a fast worker would wake for each. So it pauses before
// it waits, and its next turn moves a batch.
import { DOUBLE_ZERO } from '../memory/double.ts'
import { RateComparison } from './rate-comparison.ts'
import type { Pacer, ThreadScheduler, Traffic, Waits } from './waiting.ts'

/** A pause lasts until so much has arrived, but no longer than MAX_PAUSE_MS. */
const BATCH_BYTES = 48_000
const MAX_PAUSE_MS = 1
/** After a loss the sender's window is small, and long pauses would leave the link idle. They grow back within this time. */
const RECOVERY_MS = 200
/** At a lower rate a pause gathers no batch, and at a higher one batches form by themselves. Bytes per millisecond. */
const MIN_RATE = 3000
const MAX_RATE = 140_000
/** The rate is a moving average over this time, which bridges the gaps between a sender's super-packets. */
const AVERAGE_MS = 8
/** Pauses lengthen the round trip, which slows a transfer with a small window. They end if it is so much faster without. */
const MIN_GAIN_WITHOUT = 1.1

export class ModeratingPacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  readonly #meter: Traffic['meter']
  readonly #forRequests: Pacer
  readonly #withoutPauses: RateComparison
  #rate = DOUBLE_ZERO
  #lastWaitMs = DOUBLE_ZERO
  #lastBytes = DOUBLE_ZERO

  constructor(scheduler: ThreadScheduler, { meter }: Traffic, forRequests: Pacer) {
    this.#scheduler = scheduler
    this.#meter = meter
    this.#forRequests = forRequests
    this.#withoutPauses = new RateComparison(meter, MIN_GAIN_WITHOUT)
  }

  wait(waits: Waits, timeoutMs: number): number {
    const { nowMs, bytes, hasOnlyTransfers, lastLossMs } = this.#meter
    const turnBytes = bytes - this.#lastBytes
    this.#rate = (this.#rate * AVERAGE_MS + turnBytes) / (AVERAGE_MS + nowMs - this.#lastWaitMs)
    this.#lastWaitMs = nowMs
    this.#lastBytes = bytes
    if (!hasOnlyTransfers) return this.#forRequests.wait(waits, timeoutMs)
    // A worker that lacks CPU time finds large batches at any rate.
    const isBehind = timeoutMs === 0 || turnBytes > 2 * BATCH_BYTES
    if (isBehind || this.#rate < MIN_RATE || this.#rate > MAX_RATE) return waits.wait(timeoutMs)
    const maxPauseMs = MAX_PAUSE_MS * Math.sqrt(Math.min((nowMs - lastLossMs) / RECOVERY_MS, 1))
    if (this.#withoutPauses.nextWait()) return waits.wait(timeoutMs)
    this.#scheduler.sleep(Math.round(1000 * Math.min(BATCH_BYTES / this.#rate, maxPauseMs)))
    // The pause replaces a wait that is no longer than a pause, such as the one for a slow card.
    return waits.wait(timeoutMs > MAX_PAUSE_MS ? timeoutMs : 0)
  }
}
