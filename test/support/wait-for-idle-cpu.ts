// Runs before each file of the pool of slow tests. Some of those files compute and others wait for timers, so no fixed number
// of workers both fills the cores and leaves daemons enough of them. The first workers always run, and the others begin a
// file only while the machine has time to spare.
import { cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

const STEADY_WORKERS = 3
const WINDOW_MS = 2000
/** The idle time that a further file needs, in cores. */
const MIN_IDLE_CORES = 0.3

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0)
}

async function idleCores(): Promise<number> {
  const before = idleMs()
  await pause(WINDOW_MS)
  return (idleMs() - before) / WINDOW_MS
}

if (Number(process.env.VITEST_POOL_ID) > STEADY_WORKERS) {
  let idle = 0
  while (idle < MIN_IDLE_CORES) idle = await idleCores()
}
