// Virtual time: it passes only when the simulation does something. Its durations are invented, not measured.

const START_MS = Date.UTC(2026, 0, 1, 9)
const SECOND_US = 1_000_000

export class EventClock {
  #elapsedUs = 0
  /** The earliest first. */
  readonly #events: { readonly dueUs: number; readonly run: () => void }[] = []

  /** Whole milliseconds since 1970. */
  get nowMs(): number {
    return START_MS + Math.floor(this.#elapsedUs / 1000)
  }

  /** Returns the time of a step in nanoseconds since 1970. Each step takes a microsecond. */
  stamp(): bigint {
    return BigInt(START_MS * 1000 + this.#elapsedUs++) * 1000n
  }

  advanceToNextSecond(): void {
    this.#elapsedUs += SECOND_US - (this.#elapsedUs % SECOND_US)
  }

  /** Events with equal times run in the order of these calls. */
  after(delayUs: number, run: () => void): void {
    const dueUs = this.#elapsedUs + delayUs
    this.#events.splice(this.#events.findLastIndex((event) => event.dueUs <= dueUs) + 1, 0, { dueUs, run })
  }

  runUntilIdle(): void {
    for (let event = this.#events.shift(); event !== undefined; event = this.#events.shift()) {
      this.#elapsedUs = Math.max(this.#elapsedUs, event.dueUs)
      event.run()
    }
  }
}
