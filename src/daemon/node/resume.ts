// Decides after a stall of the workers whether they may resume. Workers that stalled send nothing until then.
import { STALL_MS } from '../../../dataplane/internal.ts'
import type { Clock } from '../../base/clock.ts'

export interface ResumeCheckOptions {
  readonly clock: Pick<Clock, 'bootMs'>
  /** CLOCK_MONOTONIC in milliseconds, from any origin. */
  readonly monotonicMs: () => number
  /** Reads the own lease again. Resolves with whether it is not lost. */
  readonly validate: () => Promise<boolean>
}

export class ResumeCheck {
  readonly #options: ResumeCheckOptions
  /** For how long the machine was suspended since it was started, plus a constant. */
  #suspendedMs: number
  #running: Promise<boolean> | null = null

  constructor(options: ResumeCheckOptions) {
    this.#options = options
    this.#suspendedMs = this.#readSuspended()
  }

  /**
   * Called for a worker that stalled for `stallMs` of CLOCK_MONOTONIC, which does not count suspended time. Resolves with
   * whether the worker may resume. Workers that ask at the same time share one check. Setting the wall clock is no stall.
   */
  mayResume(stallMs: number): Promise<boolean> {
    this.#running ??= this.#check(stallMs).finally(() => {
      this.#running = null
    })
    return this.#running
  }

  async #check(stallMs: number): Promise<boolean> {
    const suspendedMs = this.#readSuspended()
    const missedMs = stallMs + suspendedMs - this.#suspendedMs
    this.#suspendedMs = suspendedMs
    return missedMs < STALL_MS || this.#options.validate()
  }

  #readSuspended(): number {
    return this.#options.clock.bootMs() - this.#options.monotonicMs()
  }
}
