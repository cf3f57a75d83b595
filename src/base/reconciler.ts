// The loop that keeps something as it should be: a check compares the wanted state with the present one and repairs the
// difference. It runs when something outside the process may have changed (`watch`, `kick`), when a cheap probe finds a
// fault, with back-off after a check that found or left one, and from time to time because a watch may miss a change.
// Checks never overlap, neither with each other nor with other work of the same queue.

import { addAbortListener } from 'node:events'
import { Backoff } from './backoff.ts'
import { type Clock, type Timer, untilMultipleMs } from './clock.ts'
import { SerialQueue } from './serial-queue.ts'

/** A watch over something outside the process. */
export interface Watch {
  stop(): void
}

/**
 * `in-sync`: nothing is left to repair; the next check follows after the interval. `retry`: the check is repeated with
 * back-off. `retryInMs`: the check sets the delay itself, and the back-off stays as it is.
 */
export type CheckResult = 'in-sync' | 'retry' | { readonly retryInMs: number }

/** Interval of a check whose watch reports every change, milliseconds. It bounds the harm of a watch that is silent. */
export const SAFETY_CHECK_MS = 300_000

export interface ReconcilerOptions {
  readonly clock: Clock
  /** Compares and repairs. Never rejects. */
  readonly check: () => Promise<CheckResult>
  /** Longest delay between two checks, milliseconds; `Infinity`: only kicks cause checks. */
  readonly intervalMs: number
  /** Replaces `intervalMs` after a check that resolves with `in-sync`, where the watch reports every change. */
  readonly idleMs?: number
  /** True if an interval ends at the next multiple of its length, so that such loops wake the process together. */
  readonly isAligned?: true
  /** Shortest delay between two checks, milliseconds: a host that changes all the time must not keep the daemon busy. */
  readonly restMs?: number
  /** Delay after the first check that resolves with `retry`, milliseconds: doubled each time, up to `intervalMs`. */
  readonly retryMs?: number
  /** Starts a watch that calls `kick` when something may have changed. */
  readonly watch?: (kick: () => void) => Watch
  /** A cheap test that starts no program, run every `everyMs` milliseconds: `false` kicks. */
  readonly probe?: { readonly everyMs: number; readonly isIntact: () => boolean }
  /** Shared with work of the owner that must not overlap with a check. */
  readonly queue?: SerialQueue
}

export class Reconciler {
  readonly #options: ReconcilerOptions
  readonly #queue: SerialQueue
  readonly #watch: Watch | null
  readonly #backoff: Backoff
  #probe: Timer | null = null
  #timer: Timer | null = null
  #begunMs = Number.NEGATIVE_INFINITY
  #isChecking = false
  #isKicked = false
  #isStopped = false

  /** The first check follows after `intervalMs`, or a kick. */
  constructor(options: ReconcilerOptions) {
    this.#options = options
    this.#queue = options.queue ?? new SerialQueue()
    this.#backoff = new Backoff({ firstMs: options.retryMs ?? options.intervalMs, maxMs: options.intervalMs })
    this.#watch = options.watch?.(() => this.kick()) ?? null
    this.#armProbe()
    this.#arm(this.#aligned(options.intervalMs))
  }

  /** Causes a check soon: at once, or `restMs` after the last one. */
  kick(): void {
    if (this.#isKicked || this.#isStopped) return
    this.#isKicked = true
    if (!this.#isChecking) this.#arm(this.#restLeftMs())
  }

  /** Checks now, after what is in the queue. Resolves when the check has ended, or at once after a stop. */
  run(): Promise<void> {
    this.#timer?.cancel()
    return this.#queue.run(() => this.#check())
  }

  /** Ends watch and timers. Resolves when no check is under way. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#watch?.stop()
    this.#probe?.cancel()
    this.#timer?.cancel()
    await this.#queue.idle()
  }

  async #check(): Promise<void> {
    if (this.#isStopped) return
    this.#isChecking = true
    this.#isKicked = false
    this.#begunMs = this.#options.clock.bootMs()
    const result = await this.#options.check()
    this.#isChecking = false
    this.#arm(this.#isKicked ? (this.#options.restMs ?? 0) : this.#delayAfter(result))
  }

  #delayAfter(result: CheckResult): number {
    if (result === 'retry') return this.#backoff.next()
    if (result !== 'in-sync') return result.retryInMs
    this.#backoff.reset()
    return this.#aligned(this.#options.idleMs ?? this.#options.intervalMs)
  }

  #aligned(intervalMs: number): number {
    const { clock, isAligned } = this.#options
    return isAligned ? untilMultipleMs(clock.bootMs(), intervalMs) : intervalMs
  }

  #restLeftMs(): number {
    const { clock, restMs = 0 } = this.#options
    return Math.max(this.#begunMs + restMs - clock.bootMs(), 0)
  }

  #arm(delayMs: number): void {
    this.#timer?.cancel()
    if (this.#isStopped || delayMs === Number.POSITIVE_INFINITY) return
    this.#timer = this.#options.clock.after(delayMs, () => void this.run())
  }

  #armProbe(): void {
    const { clock, probe } = this.#options
    if (probe === undefined || this.#isStopped) return
    this.#probe = clock.after(probe.everyMs, () => {
      if (!probe.isIntact()) this.kick()
      this.#armProbe()
    })
  }
}

interface LoopOptions extends Omit<ReconcilerOptions, 'check'> {
  readonly signal: AbortSignal
  readonly check: () => Promise<CheckResult | 'done'>
}

/**
 * Runs a reconciler, whose first check begins at once, until the signal or until a check resolves with `done`. No check is
 * under way afterwards.
 * @throws the error of a check, which also ends the loop
 */
export async function reconcile({ signal, check, ...options }: LoopOptions): Promise<void> {
  if (signal.aborted) return
  let end: (failure?: Promise<unknown>) => void
  const ended = new Promise<unknown>((resolve) => {
    end = resolve
  })
  const reconciler = new Reconciler({
    ...options,
    async check() {
      const checking = check()
      const result = await checking.catch(() => 'done' as const)
      if (result !== 'done') return result
      end(checking)
      return 'in-sync'
    },
  })
  const listener = addAbortListener(signal, () => end())
  void reconciler.run()
  try {
    await ended
  } finally {
    listener[Symbol.dispose]()
    await reconciler.stop()
  }
}
