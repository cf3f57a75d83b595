// Adapts the waits of a worker to what it moves. Requests beside a transfer need the CPU soon; a transfer alone needs few
// wake-ups.
import type { Pacer, Waits } from './pacer.ts'
import type { Traffic } from './traffic.ts'

/** The shortest slice, microseconds. With the default, a pod that a busy worker has woken waits milliseconds for its CPU. */
export const SHORT_SLICE_US = 100
/** Asks for the kernel's own slice, with which a transfer is preempted less often. */
export const DEFAULT_SLICE = 0
/** Time for the next burst of a transfer to gather, microseconds. The kernel adds its timer slack. */
export const PAUSE_US = 50

interface Thread {
  setTimeSlice(microseconds: number): unknown
  yieldCpu(): void
  pause(microseconds: number): void
}

type LastTurn = Pick<Traffic, 'isShort' | 'hasPassedTransfer' | 'hasEndedBurst'>

export class TrafficPacer implements Pacer {
  readonly #pacer: Pacer
  readonly #thread: Thread
  readonly #traffic: LastTurn
  #isShort = false

  /** `pacer` does the waiting. */
  constructor(pacer: Pacer, thread: Thread, traffic: LastTurn) {
    this.#pacer = pacer
    this.#thread = thread
    this.#traffic = traffic
  }

  wait(waits: Waits, timeoutMs: number): number {
    const { isShort, hasPassedTransfer, hasEndedBurst } = this.#traffic
    if (isShort !== this.#isShort) this.#thread.setTimeSlice(isShort ? SHORT_SLICE_US : DEFAULT_SLICE)
    this.#isShort = isShort
    if (hasPassedTransfer) this.#thread.yieldCpu()
    if (hasEndedBurst && timeoutMs > 0) {
      const ready = this.#pacer.wait(waits, 0)
      if (ready !== 0) return ready
      this.#thread.pause(PAUSE_US)
    }
    return this.#pacer.wait(waits, timeoutMs)
  }
}
