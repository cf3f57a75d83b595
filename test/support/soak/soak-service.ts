// The daemon of a soak's host as a service: it is started again after every end, with the pauses of the systemd unit.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'

const RESTART_MS = 50
/** A daemon that fails within FAILED_START_MS is started again after this time. */
const SLOW_RESTART_MS = 3000
const FAILED_START_MS = 12_000

export class SoakService {
  readonly #argv: readonly string[]
  readonly #logFile: string
  /** The oldest first. Two run during a takeover. */
  readonly #daemons = new Set<ChildProcess>()
  #isEnabled = false
  #restart: NodeJS.Timeout | undefined
  /** Daemons that were started so far. */
  starts = 0
  /** Signals that have ended a daemon by a fault of its own, such as SIGSEGV. */
  readonly crashes: string[] = []

  constructor(argv: readonly string[], logFile: string) {
    this.#argv = argv
    this.#logFile = logFile
  }

  get daemons(): ChildProcess[] {
    return [...this.#daemons]
  }

  start(): void {
    this.#isEnabled = true
    if (this.#daemons.size === 0) this.#spawn([])
  }

  /** Starts a successor beside the running daemon, and returns it. */
  takeOver(): ChildProcess {
    return this.#spawn(['--take-over'])
  }

  signal(name: NodeJS.Signals): void {
    for (const daemon of this.#daemons) daemon.kill(name)
  }

  /** Resolves when no daemon runs. None is started until `start`. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#isEnabled = false
    clearTimeout(this.#restart)
    const exits = this.daemons.map((daemon) => once(daemon, 'exit'))
    this.signal(signal)
    await Promise.all(exits)
  }

  #spawn(more: readonly string[]): ChildProcess {
    clearTimeout(this.#restart)
    const [program, ...args] = this.#argv
    const log = openSync(this.#logFile, 'a')
    const daemon = spawn(program!, [...args, ...more], { stdio: ['ignore', log, log] })
    closeSync(log)
    const startedMs = performance.now()
    this.starts += 1
    this.#daemons.add(daemon)
    daemon.on('exit', (code, signal) => {
      this.#daemons.delete(daemon)
      // SIGKILL also comes from a daemon whose successor is late, as it may be on a busy machine.
      if (signal !== null && signal !== 'SIGKILL' && signal !== 'SIGTERM') this.crashes.push(signal)
      if (!this.#isEnabled || this.#daemons.size > 0) return
      const hasFailedEarly = code !== null && performance.now() - startedMs < FAILED_START_MS
      this.#restart = setTimeout(() => this.#spawn([]), hasFailedEarly ? SLOW_RESTART_MS : RESTART_MS)
    })
    return daemon
  }
}
