// Decides when the senders of a queue are told to slow down, by the control law of CoDel (RFC 8289). A TUN does not say how
// long a packet has waited. But no packet has waited longer than its queue has been filled, so that time is bounded instead.

/** A queue that has not been empty for so long is standing, milliseconds. */
export const STANDING_MS = 40
/** Time between the first two signals, milliseconds. The signal number n follows after this time divided by √n. */
export const INTERVAL_MS = 8
/** A queue that stands again within this time continues at half its last count of signals, milliseconds. */
export const MEMORY_MS = 320
/** Limits the signals that a turn makes up for, as after a time without a CPU. */
export const MAX_SIGNALS = 64
const NEVER = Number.POSITIVE_INFINITY

export class Codel {
  /** For each queue: when its next signal is due, when its last one was, and how many it has had. */
  readonly #dueMs: Float64Array
  readonly #lastMs: Float64Array
  readonly #counts: Int32Array

  constructor(queues: number) {
    this.#dueMs = new Float64Array(queues).fill(NEVER)
    this.#lastMs = new Float64Array(queues)
    this.#counts = new Int32Array(queues)
  }

  /** Called before each turn of a queue with a backlog. Returns how many of its packets are to be marked or dropped. */
  signalsDue(queue: number, nowMs: number): number {
    if (this.#dueMs[queue] === NEVER) {
      this.#dueMs[queue] = nowMs + STANDING_MS
      this.#counts[queue] = nowMs - this.#lastMs[queue]! < MEMORY_MS ? this.#counts[queue]! >> 1 : 0
    }
    let signals = 0
    while (signals < MAX_SIGNALS && this.#dueMs[queue]! <= nowMs) {
      signals += 1
      this.#counts[queue]! += 1
      this.#dueMs[queue]! += INTERVAL_MS / Math.sqrt(this.#counts[queue]!)
      this.#lastMs[queue] = nowMs
    }
    this.#dueMs[queue] = Math.max(this.#dueMs[queue]!, nowMs)
    return signals
  }

  /** Ends the signals of a queue, as when it was found empty. */
  reset(queue: number): void {
    this.#dueMs[queue] = NEVER
  }
}
