// A token bucket.
import type { Clock } from '../base/clock.ts'

export interface Rate {
  readonly burst: number
  readonly perSecond: number
}

export class Budget {
  readonly #rate: Rate
  readonly #clock: Clock
  #left: number
  #atMs: number

  constructor(rate: Rate, clock: Clock) {
    this.#rate = rate
    this.#clock = clock
    this.#left = rate.burst
    this.#atMs = clock.bootMs()
  }

  /** Negative after more was spent than there was. */
  get left(): number {
    const { burst, perSecond } = this.#rate
    return Math.min(burst, this.#left + ((this.#clock.bootMs() - this.#atMs) / 1000) * perSecond)
  }

  /** The time until the debt is paid. */
  get debtMs(): number {
    return Math.max(0, (-this.left / this.#rate.perSecond) * 1000)
  }

  spend(amount: number): void {
    this.#left = this.left - amount
    this.#atMs = this.#clock.bootMs()
  }
}
