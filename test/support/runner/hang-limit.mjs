// Vitest's pool of processes, with a limit against hangs. Vitest's own time limits are timers in the process of the test, so
// they cannot end an endless loop, a blocking call or an import. The limit counts silence, which a slow machine does not cause.
import { relative } from 'node:path'
import { ForksPoolWorker } from 'vitest/node'

const NAME = 'watched-forks'
/** How many of its project's time limits for a test a file may be silent. */
const TEST_TIMEOUTS = 3

export class WatchedWorker extends ForksPoolWorker {
  /** Vitest gives a process a further file only if this is the name of the pool. */
  name = NAME
  #limitMs
  #timer

  constructor(options) {
    super(options)
    const minutes = process.env.FLANNELETTE_TEST_HANG_MINUTES
    this.#limitMs = minutes ? minutes * 60_000 : TEST_TIMEOUTS * options.project.config.testTimeout
  }

  async start() {
    await super.start()
    this.on('message', () => this.#timer?.refresh())
    this.on('exit', () => clearTimeout(this.#timer))
  }

  send(message) {
    if (message.type === 'run') {
      clearTimeout(this.#timer)
      this.#timer = setTimeout(() => this.#abort(message.context.files[0].filepath), this.#limitMs)
    }
    super.send(message)
  }

  async stop() {
    // Vitest would wait for the exit of a process that a signal has ended already.
    if (this.fork.signalCode === null) await super.stop()
  }

  #abort(path) {
    console.log(`\nFAIL ${relative('.', path)}\nstopped after ${this.#limitMs / 60_000} minutes without progress`)
    this.fork.kill('SIGKILL')
  }
}

export const WATCHED_POOL = { name: NAME, createPoolWorker: (options) => new WatchedWorker(options) }
