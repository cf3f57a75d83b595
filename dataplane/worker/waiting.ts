// What the ways of waiting for packets have in common; pacer.ts chooses among them.
import type { TrafficMeter } from '../engine/scheduler/traffic-meter.ts'

/** The kernel's scheduler, for the calling thread. */
export interface ThreadScheduler {
  /** Monotonic milliseconds. */
  nowMs(): number
  cpuMs(): number
  /** Returns 0 or -errno. */
  setRealtime(isRealtime: boolean): number
  sleep(microseconds: number): void
  yieldCpu(): void
}

/** What a worker has moved, as of its last turn; see turns.ts. */
export interface Traffic {
  readonly isInteractive: boolean
  readonly meter: TrafficMeter
}

export interface Waits {
  /** Returns how many descriptors are ready, or -errno. */
  wait(timeoutMs: number): number
}

export interface Pacer {
  /** Waits as `waits` does, for at most `timeoutMs`. A loop with a backlog calls it too, with 0. */
  wait(waits: Waits, timeoutMs: number): number
}
