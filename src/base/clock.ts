// The clock of the control plane. It is injected, so that tests can control time.
import { openSync, readSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { memoizeLast } from './memoize.ts'

export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Wall clock, milliseconds since the epoch: for operators and for timestamps in stores, never for deadlines. */
  wallMs(): number
  /** Monotonic milliseconds that include suspend (CLOCK_BOOTTIME): for every deadline. */
  bootMs(): number
  after(delayMs: number, fire: () => void): Timer
}

/** Longest single timer, milliseconds. A longer wait checks `bootMs` after each timer. */
export const LONGEST_TIMER_MS = 30_000

/**
 * The machine's clock. `bootMs` reads `/proc/uptime` (CLOCK_BOOTTIME, proc_uptime(5), in steps of 10 ms): Node's monotonic
 * clock is CLOCK_MONOTONIC, which stops while a machine is suspended, and operators and time daemons set the wall clock.
 * Timers stop during a suspend as well, so a long delay is divided into timers of at most {@link LONGEST_TIMER_MS}, after
 * each of which `bootMs` decides.
 */
export function systemClock(): Clock {
  return {
    wallMs: () => Date.now(),
    bootMs,
    after: (delayMs, fire) => timerUntil(bootMs() + delayMs, fire),
  }
}

/** Stays open, so that the time can be read when the process has no free file descriptors. */
const uptimeFd = memoizeLast(() => openSync('/proc/uptime', 'r'))
const uptime = Buffer.alloc(64)

function bootMs(): number {
  const length = readSync(uptimeFd(), uptime, 0, uptime.length, 0)
  return Number.parseFloat(uptime.toString('latin1', 0, length)) * 1000
}

/** Resolves after `delayMs` of the clock, or as soon as the signal aborts. */
export function delay(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve()
    const done = () => {
      timer.cancel()
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = clock.after(delayMs, done)
    signal?.addEventListener('abort', done)
  })
}

/** Returns the milliseconds from `nowMs` to the next multiple of `periodMs`; above 0, and at most one period. */
export function untilMultipleMs(nowMs: number, periodMs: number): number {
  return periodMs - (Math.round(nowMs) % periodMs)
}

function timerUntil(deadline: number, fire: () => void): Timer {
  let handle: NodeJS.Timeout
  const arm = () => {
    const nowMs = bootMs()
    const left = deadline - nowMs
    // /proc/uptime has steps of 10 ms: a shorter remainder cannot be measured.
    if (left < 10) handle = setTimeout(fire, Math.max(0, left))
    // The timers of all long delays end together, and wake the process once.
    else handle = setTimeout(wake, left > LONGEST_TIMER_MS ? untilMultipleMs(nowMs, LONGEST_TIMER_MS) : left)
  }
  const wake = () => (deadline - bootMs() < 1 ? fire() : arm())
  arm()
  return { cancel: () => clearTimeout(handle) }
}

/**
 * Returns a clock whose timers count only the time in which this thread waits, and not that in which it computes.
 * @param idleMs the milliseconds for which the thread has waited since its start
 */
export function countingOnlyWaits(clock: Clock, idleMs = () => performance.eventLoopUtilization().idle): Clock {
  return {
    wallMs: () => clock.wallMs(),
    bootMs: () => clock.bootMs(),
    after: (delayMs, fire) => {
      const dueMs = idleMs() + delayMs
      const check = () => {
        const leftMs = dueMs - idleMs()
        if (leftMs < 1) fire()
        else timer = clock.after(leftMs, check)
      }
      let timer = clock.after(delayMs, check)
      return { cancel: () => timer.cancel() }
    },
  }
}

/** A clock whose timers can be held back, and with them every reconciler that uses it. Time passes as usual. */
export interface PausableClock extends Clock {
  pause(): void
  /** Fires the timers that became due during the pause. */
  resume(): void
}

export function pausable(clock: Clock): PausableClock {
  const due = new Set<() => void>()
  let isPaused = false
  return {
    wallMs: () => clock.wallMs(),
    bootMs: () => clock.bootMs(),
    after: (delayMs, fire) => {
      const fireLate = () => due.delete(fireLate) && fire()
      const timer = clock.after(delayMs, () => (isPaused ? due.add(fireLate) : fire()))
      return { cancel: () => due.delete(fireLate) || timer.cancel() }
    },
    pause: () => {
      isPaused = true
    },
    resume: () => {
      isPaused = false
      for (const fireLate of due) fireLate()
    },
  }
}
