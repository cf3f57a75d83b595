// Restarts a worker that dies of an error: at once the first time, then with growing delays while it keeps dying.
// Descriptors, counters and the wake-up fd belong to the process and outlive the worker.
//
// Only the packets in the worker's memory are lost. Until the new worker has its table, packets wait in the kernel's queues.
import type { WorkerCommand, WorkerReport, WorkerSetup } from './messages.ts'
import { type RunningLoop, type StartLoop, startInThread } from './running-loop.ts'

/** A worker that lived this long, milliseconds, has recovered: its next death counts as the first. */
const RECOVERED_MS = 10_000
/** Delay before the second start in a row, milliseconds; doubled for each further one. */
const FIRST_DELAY_MS = 100
const MAX_DELAY_MS = 5000
/** Time for a thread to end after the stop command, milliseconds. */
const STOP_TIMEOUT_MS = 1200
/** Time for a thread to end after it was terminated, milliseconds. */
const TERMINATE_TIMEOUT_MS = 200

interface WorkerSupervisorOptions {
  /** Where the worker runs: in a thread by default. */
  readonly run?: StartLoop
  /** Called for each start. */
  setup(): WorkerSetup
  /** A worker was started, the first or a later one. */
  onStart(): void
  onReport(report: WorkerReport): void
  /** The worker ended without a stop; the next one starts in `delayMs`. */
  onWorkerDeath(error: Error, delayMs: number): void
}

export class WorkerSupervisor {
  readonly #options: WorkerSupervisorOptions
  #worker: RunningLoop | null = null
  #timer: NodeJS.Timeout | undefined
  #startedMs = 0
  #deathsInARow = 0
  #isStopping = false
  #stopped: Promise<void> | null = null
  #onGone: (() => void) | null = null

  constructor(options: WorkerSupervisorOptions) {
    this.#options = options
  }

  start(): void {
    this.#startedMs = performance.now()
    const { run = startInThread, setup, onReport, onStart } = this.#options
    this.#worker = run(setup(), { onReport, onEnd: (cause) => this.#onExit(cause) })
    onStart()
  }

  post(command: WorkerCommand): void {
    this.#worker?.post(command)
  }

  /** Ends the worker; `ask` posts the stop command. Resolves when it has ended, after at most 1.4 s. */
  stop(ask: () => void): Promise<void> {
    this.#isStopping = true
    this.#stopped ??= this.#end(ask)
    return this.#stopped
  }

  async #end(ask: () => void): Promise<void> {
    clearTimeout(this.#timer)
    const worker = this.#worker
    if (worker === null) return
    const gone = new Promise<void>((resolve) => {
      this.#onGone = resolve
    })
    ask()
    if (await happensWithin(gone, STOP_TIMEOUT_MS)) return
    worker.terminate()
    await happensWithin(gone, TERMINATE_TIMEOUT_MS)
  }

  #onExit(cause: Error): void {
    this.#worker = null
    this.#onGone?.()
    if (this.#isStopping) return
    if (performance.now() - this.#startedMs > RECOVERED_MS) this.#deathsInARow = 0
    const delayMs = restartDelayMs(this.#deathsInARow++)
    this.#timer = setTimeout(() => this.start(), delayMs)
    this.#options.onWorkerDeath(cause, delayMs)
  }
}

/** Delay before the next start, milliseconds, after `deathsBefore` deaths in a row before this one. */
export function restartDelayMs(deathsBefore: number): number {
  return deathsBefore === 0 ? 0 : Math.min(FIRST_DELAY_MS * 2 ** (deathsBefore - 1), MAX_DELAY_MS)
}

async function happensWithin(event: Promise<void>, limitMs: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<boolean>((resolve) => {
    timer = setTimeout(() => resolve(false), limitMs)
  })
  const inTime = await Promise.race([event.then(() => true), late])
  clearTimeout(timer)
  return inTime
}
