// Tells a daemon that hangs from one that is slow. Killing a daemon that waits for a CPU or a disk would only add the cost of a
// start, again and again, so such a wait does not count as silence. A daemon that is stopped, sleeps or spins is silent.
import type { ProcessActivity } from '../../host/process.ts'

/** Interval of the checks, milliseconds. Checks are counted in place of time, which also passes while the supervisor is frozen. */
export const CHECK_MS = 500
/** Silence after which a daemon hangs, milliseconds: four heartbeats. */
const MAX_SILENCE_MS = 4000
/** Time without a heartbeat after which a daemon hangs whatever it waits for, milliseconds. */
const MAX_WAIT_MS = 120_000

export class HangDetector {
  readonly #readActivity: () => ProcessActivity | null
  #checks = 0
  #silenceMs = 0
  /** The CPU time at the previous check; `null` if that check has not read it. */
  #cpuMs: number | null = null

  constructor(readActivity: () => ProcessActivity | null) {
    this.#readActivity = readActivity
  }

  onHeartbeat(): void {
    this.#checks = 0
    this.#silenceMs = 0
    this.#cpuMs = null
  }

  /** Returns whether the daemon hangs. Call it every {@link CHECK_MS}. */
  check(): boolean {
    this.#checks += 1
    // The next heartbeat is not due yet, so a daemon that works costs no read of /proc.
    this.#silenceMs += this.#checks <= 2 ? CHECK_MS : this.#silenceSinceLastCheck()
    return this.#silenceMs >= MAX_SILENCE_MS || this.#checks * CHECK_MS >= MAX_WAIT_MS
  }

  #silenceSinceLastCheck(): number {
    const activity = this.#readActivity()
    if (activity === null) return 0
    const usedMs = activity.cpuMs - (this.#cpuMs ?? activity.cpuMs)
    this.#cpuMs = activity.cpuMs
    if (activity.threadStates.includes('D')) return 0
    return activity.threadStates.includes('R') ? Math.min(usedMs, CHECK_MS) : CHECK_MS
  }
}
