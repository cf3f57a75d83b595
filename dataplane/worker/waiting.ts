// What the ways of waiting for packets have in common; pacer.ts chooses among them.

/** The kernel's scheduler, for the calling thread. */
export interface ThreadScheduler {
  /** Monotonic milliseconds. */
  nowMs(): number
  cpuMs(): number
  /** Returns 0 or -errno. */
  setRealtime(isRealtime: boolean): number
  /** Returns the host's runnable threads beyond its number of CPUs. It reads a file. */
  waitingThreads(): number
  yieldCpu(): void
}

export interface Waits {
  /** Returns how many descriptors are ready, or -errno. */
  wait(timeoutMs: number): number
}

export interface Pacer {
  /** Waits as `waits` does, for at most `timeoutMs`. A loop with a backlog calls it too, with 0. See Turns.isInteractive. */
  wait(waits: Waits, timeoutMs: number, isInteractive?: boolean): number
}
