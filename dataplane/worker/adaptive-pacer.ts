// Polls while requests and responses follow each other closely and a CPU is free. A single client otherwise spends most of its
// time waiting for sleeping CPUs to wake.
import type { Pacer, ThreadScheduler, Waits } from './waiting.ts'

/** The longest poll, milliseconds. */
const POLL_MS = 0.3
/** A wait of at most this length would have been worth polling for; it includes the wake-ups. Milliseconds. */
const SHORT_WAIT_MS = 0.6
/** Each short wait adds 1 to the score, and a longer one takes the penalty. */
const SCORE = { polling: 4, max: 16, penalty: 4 } as const
/** A yield that lasts this long has lost the CPU to a process that computes, or to a CPU quota; milliseconds. */
const LONG_YIELD_MS = 0.8
/** The host is busy once such yields add up to this, milliseconds. Each poll forgives a little, because every host has some. */
const MAX_LOST_MS = 8
const FORGIVEN_MS = 0.03
/** The time without polling on a busy host. It grows until all is forgiven. Milliseconds. */
const MIN_REST_MS = 8
export const MAX_REST_MS = 1000
const REST_GROWTH = 4
/** The client and the server that a worker has woken may wait for a moment. More threads mean a busy host. */
const MAX_WAITING_THREADS = 2
/** The time between two counts of them, milliseconds. */
const COUNT_INTERVAL_MS = 100

export class AdaptivePacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  #score = 0
  #restMs = MIN_REST_MS
  #restsUntilMs = 0
  #lostMs = 0
  #countDueMs = 0

  constructor(scheduler: ThreadScheduler) {
    this.#scheduler = scheduler
  }

  wait(waits: Waits, timeoutMs: number, isInteractive = false): number {
    if (timeoutMs === 0 || !isInteractive) return waits.wait(timeoutMs)
    const startMs = this.#scheduler.nowMs()
    if (this.#score >= SCORE.polling && startMs >= this.#countDueMs) this.#restIfThreadsWait(startMs)
    if (startMs < this.#restsUntilMs) return waits.wait(timeoutMs)
    let ready = this.#score >= SCORE.polling ? this.#poll(waits, startMs) : 0
    let isShort = true
    if (ready === 0) {
      ready = waits.wait(timeoutMs)
      isShort = this.#scheduler.nowMs() - startMs <= SHORT_WAIT_MS
    }
    this.#score = isShort ? Math.min(this.#score + 1, SCORE.max) : Math.max(this.#score - SCORE.penalty, 0)
    return ready
  }

  /** Beside waiting threads, a poll spends the share of CPU time for which a wake-up would have preempted them. */
  #restIfThreadsWait(nowMs: number): void {
    this.#countDueMs = nowMs + COUNT_INTERVAL_MS
    if (this.#scheduler.waitingThreads() <= MAX_WAITING_THREADS) return
    this.#restsUntilMs = Math.max(this.#restsUntilMs, this.#countDueMs)
    this.#score = 0
  }

  /** Yields between two polls, because the pod that the worker has just woken may wait for the same CPU. */
  #poll(waits: Waits, startMs: number): number {
    let ready = waits.wait(0)
    if (ready !== 0) return ready
    for (let nowMs = startMs; ready === 0 && nowMs - startMs < POLL_MS; ) {
      const beforeMs = nowMs
      this.#scheduler.yieldCpu()
      nowMs = this.#scheduler.nowMs()
      if (nowMs - beforeMs >= LONG_YIELD_MS) this.#lostMs += nowMs - beforeMs
      ready = waits.wait(0)
    }
    this.#restIfBusy()
    return ready
  }

  /** A packet preempts a process that computes only for a worker that sleeps. */
  #restIfBusy(): void {
    this.#lostMs = Math.max(this.#lostMs - FORGIVEN_MS, 0)
    if (this.#lostMs === 0) this.#restMs = MIN_REST_MS
    if (this.#lostMs <= MAX_LOST_MS) return
    this.#lostMs = MAX_LOST_MS
    this.#restsUntilMs = this.#scheduler.nowMs() + this.#restMs
    this.#restMs = Math.min(this.#restMs * REST_GROWTH, MAX_REST_MS)
  }
}
