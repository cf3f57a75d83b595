// The pool of the slow tests. Some of their files compute and others wait for timers, so no fixed number of workers both fills
// the cores and leaves daemons enough of them. A few files always run, and a further one begins only while a core has time.
import { cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { WatchedWorker } from './hang-limit.mjs'

const NAME = 'paced-forks'
const STEADY_FILES = 3
const WINDOW_MS = 3000
const STEP_MS = 100
/** The idle time that a further file needs, in cores. */
const MIN_IDLE_CORES = 0.3

const running = new Set()
/** Files begin in their order, and each waits for an idle window of its own. */
let lastInLine = Promise.resolve()

/** Programs with a lowered priority give way to the tests, so their time counts too. */
function idleMs() {
  return cpus().reduce((sum, { times }) => sum + times.idle + times.nice, 0)
}

async function waitForRoom() {
  for (;;) {
    const before = idleMs()
    for (let waitedMs = 0; waitedMs < WINDOW_MS; waitedMs += STEP_MS) {
      if (running.size < STEADY_FILES) return
      await pause(STEP_MS)
    }
    if (idleMs() - before >= MIN_IDLE_CORES * WINDOW_MS) return
  }
}

/** Runs one file. */
class PacedWorker extends WatchedWorker {
  name = NAME
  #isStopped = false

  send(message) {
    if (message.type !== 'run') return super.send(message)
    lastInLine = lastInLine.then(waitForRoom).then(() => {
      if (this.#isStopped) return
      running.add(this)
      super.send(message)
    })
  }

  stop() {
    this.#isStopped = true
    running.delete(this)
    return super.stop()
  }
}

export const PACED_POOL = { name: NAME, createPoolWorker: (options) => new PacedWorker(options) }
