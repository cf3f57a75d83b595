// How a worker waits for packets: asleep at normal priority, asleep at real-time priority, or polling before it sleeps.
// Real-time priority and fixed polling both end when the thread has used its CPU budget, so neither can starve the host.
//
// The kernel's limits cannot replace that budget: RLIMIT_RTTIME kills the process, and SCHED_DEADLINE stops the worker even
// on an idle CPU. A worker that hangs cannot lower its priority, and is left to the watchdog. A real-time worker never polls,
// because its yield would not let a pod run.
import type { OperatorSettings } from '../settings.ts'
import { AdaptivePacer } from './adaptive-pacer.ts'
import { ModeratingPacer } from './moderating-pacer.ts'
import type { Pacer, ThreadScheduler, Traffic, Waits } from './waiting.ts'

/** The budget: this much CPU time of the thread in each window, milliseconds. */
export const BUDGET_MS = 40
export const WINDOW_MS = 50
/** A yield that lasts this long has left the CPU to a process that computes, milliseconds. */
export const DISPLACED_MS = 1
/** Time without polling after that, milliseconds: a packet preempts such a process only for a worker that sleeps. */
export const POLL_REST_MS = 250

/** `onPriority` receives the first result of a request for real-time priority, and each different one: 0 or an errno. */
export function pacerFor(
  settings: Pick<OperatorSettings, 'realtime' | 'busyPollUs' | 'adaptivePolling' | 'interruptModeration'>,
  scheduler: ThreadScheduler,
  traffic: Traffic,
  onPriority: (errno: number) => void,
): Pacer {
  const { realtime, busyPollUs = 0, adaptivePolling, interruptModeration } = settings
  if (realtime) return new RealtimePacer(scheduler, onPriority)
  if (busyPollUs > 0) return new PollingPacer(scheduler, busyPollUs / 1000)
  const sleeping: Pacer = { wait: (waits, timeoutMs) => waits.wait(timeoutMs) }
  const pacer = adaptivePolling ? new AdaptivePacer(scheduler, traffic) : sleeping
  return interruptModeration ? new ModeratingPacer(scheduler, traffic, pacer) : pacer
}

class CpuBudget {
  readonly #scheduler: ThreadScheduler
  #windowEndMs = 0
  /** The CPU time at which the budget of this window is spent. */
  #spentAtCpuMs = Number.POSITIVE_INFINITY
  /** The response cannot change before this time. Reading the CPU time is a system call. */
  #knownUntilMs = 0
  #isLeft = true

  constructor(scheduler: ThreadScheduler) {
    this.#scheduler = scheduler
  }

  isLeft(): boolean {
    const nowMs = this.#scheduler.nowMs()
    if (nowMs < this.#knownUntilMs) return this.#isLeft
    const cpuMs = this.#scheduler.cpuMs()
    if (this.#isLeft && cpuMs >= this.#spentAtCpuMs) {
      // A long turn may have outlasted its window. A new budget would then follow without any rest.
      this.#windowEndMs = Math.max(this.#windowEndMs, nowMs + WINDOW_MS - BUDGET_MS)
    } else if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + WINDOW_MS
      this.#spentAtCpuMs = cpuMs + BUDGET_MS
    }
    const leftMs = this.#spentAtCpuMs - cpuMs
    this.#isLeft = leftMs > 0
    this.#knownUntilMs = this.#isLeft ? Math.min(nowMs + leftMs, this.#windowEndMs) : this.#windowEndMs
    return this.#isLeft
  }
}

/** Without budget the thread continues at normal priority. The kernel's own throttling may be off, and would stop it. */
class RealtimePacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  readonly #budget: CpuBudget
  readonly #onPriority: (errno: number) => void
  #isRealtime = false
  /** The result of the last request; -1 before the first. */
  #errno = -1

  constructor(scheduler: ThreadScheduler, onPriority: (errno: number) => void) {
    this.#scheduler = scheduler
    this.#budget = new CpuBudget(scheduler)
    this.#onPriority = onPriority
  }

  /** @throws Error when the thread cannot leave real-time priority: its replacement starts without it */
  wait(waits: Waits, timeoutMs: number): number {
    const isWanted = this.#budget.isLeft()
    if (isWanted !== this.#isRealtime) this.#change(isWanted)
    return waits.wait(timeoutMs)
  }

  /** A refused request is repeated after the next window without budget. */
  #change(isRealtime: boolean): void {
    const errno = Math.abs(this.#scheduler.setRealtime(isRealtime))
    this.#isRealtime = isRealtime
    if (isRealtime) {
      if (errno !== this.#errno) this.#onPriority(errno)
      this.#errno = errno
    } else if (errno !== 0 && this.#errno === 0) {
      throw new Error(`the thread cannot return to normal priority (errno ${errno})`)
    }
  }
}

/** Polls only after a packet, and yields between two polls, so that it uses a CPU that no other process wants. */
class PollingPacer implements Pacer {
  readonly #scheduler: ThreadScheduler
  readonly #budget: CpuBudget
  readonly #pollMs: number
  #wasReady = false
  #restsUntilMs = 0

  constructor(scheduler: ThreadScheduler, pollMs: number) {
    this.#scheduler = scheduler
    this.#budget = new CpuBudget(scheduler)
    this.#pollMs = pollMs
  }

  wait(waits: Waits, timeoutMs: number): number {
    if (timeoutMs === 0) return waits.wait(0)
    const polled = this.#wasReady && this.#budget.isLeft() ? this.#poll(waits) : 0
    const ready = polled === 0 ? waits.wait(timeoutMs) : polled
    this.#wasReady = ready > 0
    return ready
  }

  #poll(waits: Waits): number {
    let nowMs = this.#scheduler.nowMs()
    const endMs = nowMs + this.#pollMs
    while (nowMs < endMs && nowMs >= this.#restsUntilMs) {
      const ready = waits.wait(0)
      if (ready !== 0) return ready
      const beforeMs = nowMs
      this.#scheduler.yieldCpu()
      nowMs = this.#scheduler.nowMs()
      if (nowMs - beforeMs >= DISPLACED_MS) this.#restsUntilMs = nowMs + POLL_REST_MS
    }
    return 0
  }
}
