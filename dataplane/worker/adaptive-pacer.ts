// Polls between requests and responses while that is measured to raise their rate, as it does where CPUs wake slowly.
import { RateComparison } from './rate-comparison.ts'
import type { Pacer, ThreadScheduler, Traffic, Waits } from './waiting.ts'

/** The longest poll, milliseconds. It must outlast the response of a peer that still sleeps, or neither node would begin. */
const POLL_MS = 1
/** A smaller gain is not worth the CPU time. */
const MIN_GAIN = 1.2
/** A window of the comparison with fewer waits has too little traffic to gain anything. */
const MIN_WAITS = 6

export class AdaptivePacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  readonly #traffic: Traffic
  readonly #comparison: RateComparison

  constructor(scheduler: ThreadScheduler, traffic: Traffic) {
    this.#scheduler = scheduler
    this.#traffic = traffic
    this.#comparison = new RateComparison(traffic.meter, MIN_GAIN, MIN_WAITS)
  }

  wait(waits: Waits, timeoutMs: number): number {
    if (timeoutMs === 0 || !this.#traffic.isInteractive) return waits.wait(timeoutMs)
    const ready = this.#comparison.nextWait() ? this.#poll(waits) : 0
    return ready === 0 ? waits.wait(timeoutMs) : ready
  }

  /** Yields between two polls, because the pod that the worker has just woken may wait for the same CPU. */
  #poll(waits: Waits): number {
    const endMs = this.#scheduler.nowMs() + POLL_MS
    let ready = waits.wait(0)
    while (ready === 0 && this.#scheduler.nowMs() < endMs) {
      this.#scheduler.yieldCpu()
      ready = waits.wait(0)
    }
    return ready
  }
}
