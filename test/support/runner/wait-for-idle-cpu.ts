// Runs before each file of the pool of slow tests. Some of those files compute and others wait for timers, so no fixed number
// of workers both fills the cores and leaves daemons enough of them. The first workers always run, and the others begin a
// file only while the machine has time to spare.
import { cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

const STEADY_WORKERS = 3
const WINDOW_MS = 2000
/** The idle time that a further file needs, in cores. */
const MIN_IDLE_CORES = 0.3
/** A machine that other programs keep busy never has time to spare. */
const MAX_WAIT_MS = 300_000

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0)
}

async function idleCores(windowMs: number): Promise<number> {
  const before = idleMs()
  await pause(windowMs)
  return (idleMs() - before) / windowMs
}

const placeInLine = Number(process.env.VITEST_POOL_ID) - STEADY_WORKERS
if (placeInLine > 0) {
  // Each looks for longer than the one before it, so that one idle moment does not start a file in all of them.
  const deadline = performance.now() + MAX_WAIT_MS
  let idle = 0
  while (idle < MIN_IDLE_CORES && performance.now() < deadline) idle = await idleCores(placeInLine * WINDOW_MS)
}
