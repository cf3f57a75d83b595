// Tries single datagrams for a peer whose probes give no verdict, for example because it filters pings. On a path that loses
// batches, TCP times out again and again, and moves almost nothing.
//
// A dead peer or a lossy path looks the same. So a trial ends, and the fault counts as proven only if a transfer has run well during
// a trial, and the timeouts have come back with the batches. Each further trial lasts longer.
import { backoffMs } from '../../../base/backoff.ts'

/** TCP is stalled if it times out so often before it has moved HEALTHY_BYTES. */
const STALL_TIMEOUTS = 3
const HEALTHY_BYTES = 1_000_000
const TRIALS = { firstMs: 10_000, maxMs: 600_000 }

/** The totals of a peer's batched bytes and timeouts, at that boot time. */
interface Sample {
  readonly nowMs: number
  readonly bytes: number
  readonly timeouts: number
}

export class SinglesTrial {
  isRunning = false
  isProven = false
  /** The sample since which bytes and timeouts are counted. */
  #since: Sample | null = null
  #trials = 0
  #endMs = 0
  #hasHelped = false

  /** Takes a sample in which the peer has had traffic. Returns whether `isRunning` or `isProven` has changed. */
  sample(sample: Sample): boolean {
    const { isRunning, isProven } = this
    const since = this.#since ?? sample
    const isStalled = sample.timeouts - since.timeouts >= STALL_TIMEOUTS
    const isHealthy = sample.bytes - since.bytes >= HEALTHY_BYTES

    if (isRunning) {
      if (isHealthy || isStalled) this.#hasHelped = isHealthy
      this.isRunning = sample.nowMs < this.#endMs
    } else if (isHealthy) {
      this.#trials = 0
      this.#hasHelped = false
      this.isProven = false
    } else if (isStalled) this.#begin(sample.nowMs)

    this.#since = isHealthy || isStalled || isRunning !== this.isRunning ? sample : since
    return isRunning !== this.isRunning || isProven !== this.isProven
  }

  #begin(nowMs: number): void {
    this.#trials += 1
    this.#endMs = nowMs + backoffMs(TRIALS, this.#trials)
    this.isRunning = true
    this.isProven = this.#hasHelped
  }
}
