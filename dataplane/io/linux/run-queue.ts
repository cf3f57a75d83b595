// How many threads of the whole host want a CPU at this moment, from the fourth field of /proc/loadavg (proc_loadavg(5)).
import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'

export class RunQueue {
  #cpus: number | null = null

  /** Returns the runnable threads beyond the number of CPUs; 0 where /proc does not tell. */
  waitingThreads(): number {
    this.#cpus ??= cpus().length
    try {
      const runnable = /(\d+)\//.exec(readFileSync('/proc/loadavg', 'utf8'))?.[1] ?? 0
      return Math.max(Number(runnable) - this.#cpus, 0)
    } catch {
      // A sandbox may hide the file. Long yields still reveal a busy host.
      return 0
    }
  }
}
