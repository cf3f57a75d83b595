// When a change of the peers is written to a file that lists them all. With thousands of peers the file has megabytes, so
// a write waits a few seconds for further changes. While the changes never pause, it waits for most of a minute.

/** With more peers, a file that lists them has hundreds of kilobytes. */
export const MAX_USUAL_PEERS = 500

/** A longer time between two changes ends a series, milliseconds. */
const PAUSE_MS = 6000
/** A series that lasts so long is constant change, milliseconds. */
const CONSTANT_AFTER_MS = 30_000
/** The longest delay under constant change. It leaves time to notice a change and to write it within a minute. */
const MAX_DELAY_MS = 45_000

export class WriteDelay {
  readonly #delayMs: number
  /** The boot-clock time of the oldest unwritten change; `Infinity` without one. */
  #oldestMs = Number.POSITIVE_INFINITY
  #latestMs = Number.NEGATIVE_INFINITY
  #seriesBegunMs = Number.NEGATIVE_INFINITY

  constructor(delayMs: number) {
    this.#delayMs = delayMs
  }

  noteChange(nowMs: number): void {
    if (nowMs - this.#latestMs > PAUSE_MS) this.#seriesBegunMs = nowMs
    this.#latestMs = nowMs
    this.#oldestMs = Math.min(this.#oldestMs, nowMs)
  }

  noteWrite(): void {
    this.#oldestMs = Number.POSITIVE_INFINITY
  }

  /** The time of the next write; `Infinity` without a change. */
  get dueMs(): number {
    const isConstant = this.#latestMs - this.#seriesBegunMs >= CONSTANT_AFTER_MS
    if (this.#oldestMs === Number.POSITIVE_INFINITY || !isConstant) return this.#oldestMs + this.#delayMs
    return Math.min(this.#latestMs + this.#delayMs, this.#oldestMs + MAX_DELAY_MS)
  }
}
