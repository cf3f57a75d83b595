// `flannelette run --supervise`: process 1 of a container, which keeps a daemon running there. A container runtime restarts
// too slowly for a process in the data path, and would restart an old pod whose daemon has handed the node over.
//
//   the daemon                          the supervisor
//   dies or hangs after its start       starts the next one at once
//   fails to start                      starts the next one after a back-off; ends if the settings were never usable
//   needs a restart of the node         lets the next one stop the running daemon, once
//   hands the node over                 idles while a supervisor with a higher claim runs (supervisor-claims.ts)
import { randomUUID } from 'node:crypto'
import { Backoff } from '../../base/backoff.ts'
import { delay, systemClock } from '../../base/clock.ts'
import { EXIT, inOneLine } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { reapOrphans } from '../../base/orphans.ts'
import type { RunOptions } from '../../config/options.ts'
import { SupervisorClaims } from '../../model/state/supervisor-claims.ts'
import { isOnTerminal, openLog, stopSignal } from '../own-process.ts'
import type { DaemonMessage, Succession } from './link.ts'
import { ReadyFile } from './ready-file.ts'
import { type DaemonExit, SupervisedDaemon } from './supervised-daemon.ts'

/** Delays after starts that fail in a row. */
const START_BACKOFF = { firstMs: 100, maxMs: 15_000 } as const
/** Daemons in a row that may be killed before they have started without a back-off: a start may wait long for its store. */
const MAX_KILLED_STARTS = 5
/** Interval at which the claims of other supervisors are checked, milliseconds. */
const CLAIMS_POLL_MS = 200
/** Time for the supervisor of a successor to make its claim, milliseconds. */
const CLAIM_LIMIT_MS = 3000
/** Longest wait of a stop for an idle supervisor to take the node, milliseconds. A pod has 10 s to stop. */
const HAND_BACK_LIMIT_MS = 7000
/** Exit codes of a start that only the operator can correct. */
const FINAL_CODES: readonly (number | null)[] = [EXIT.usage, EXIT.notPermitted]

/** Runs daemons until a signal. Resolves with the exit code. @throws FlanneletteError `usage` for an unusable ready file */
export function supervise(options: RunOptions): Promise<number> {
  return new Supervisor(options).run()
}

class Supervisor {
  readonly #clock = systemClock()
  readonly #stopping = new AbortController()
  readonly #backoff = new Backoff(START_BACKOFF)
  readonly #claims: SupervisorClaims
  readonly #readyFile: ReadyFile
  /** Opened at the first line, because the logger takes memory and most supervisors never write one. */
  readonly #log: () => ReturnType<typeof openLog>
  #daemon: SupervisedDaemon | null = null
  #hasHadNode = false
  #killedStarts = 0
  /** True from the stop of another daemon until a start succeeds: settings that fail must not cost a second gap. */
  #hasStoppedPredecessor = false

  constructor(options: RunOptions) {
    this.#log = memoizeLast(() => openLog(options, this.#clock))
    this.#claims = new SupervisorClaims(options.stateDirectory, process.env.POD_NAME || randomUUID())
    this.#readyFile = new ReadyFile(options.readyFile, (message) => this.#log().warn('ready-file-unwritable', message))
    void stopSignal(options).then(() => this.#stopping.abort())
    if (!isOnTerminal(options)) process.on('SIGHUP', () => this.#daemon?.resync())
  }

  async run(): Promise<number> {
    await this.#orFalse(this.#claims.resume())
    let succession: Succession = 'take-over'
    while (await this.#awaitTurn()) {
      reapOrphans()
      const daemon = new SupervisedDaemon(succession, (message) => this.#onMessage(message))
      const exit = await this.#watch(daemon)
      if (this.#isStopping) return daemon.hasReported('started') ? (exit.code ?? EXIT.failed) : EXIT.ok
      // The container ends, so that the orchestrator shows the failure.
      if (FINAL_CODES.includes(exit.code) && !this.#hasHadNode && !this.#hasStoppedPredecessor) return exit.code!
      succession = daemon.hasReported('restart-needed') && !this.#hasStoppedPredecessor ? 'restart' : 'take-over'
      if (succession === 'take-over') await this.#pauseAfter(daemon, exit)
    }
    return EXIT.ok
  }

  get #isStopping(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Idles while a newer supervisor runs. Resolves with false if this one is to stop. */
  async #awaitTurn(): Promise<boolean> {
    if (!(await this.#isSuperseded())) return !this.#isStopping
    this.#log().info('supervisor-idle', 'a newer supervisor has the node: idling until this one is stopped')
    while (!this.#isStopping && (await this.#isSuperseded())) await this.#pause(CLAIMS_POLL_MS)
    if (this.#isStopping) return false
    // An undo at the moment of a takeover deletes the new pod and keeps this one.
    this.#log().warn('supervisor-resumed', 'the newer supervisor has ended before this one: starting a daemon')
    return true
  }

  /** Resolves when the daemon has ended. It is stopped at a signal, and if a newer supervisor gets the node during its start. */
  async #watch(daemon: SupervisedDaemon): Promise<DaemonExit> {
    this.#daemon = daemon
    const ended = new AbortController()
    void daemon.exited.then(() => ended.abort())
    const isOver = () => this.#isStopping || daemon.hasEnded
    let isSuperseded = false
    while (!isOver() && !isSuperseded && !daemon.hasReported('started')) {
      await delay(this.#clock, CLAIMS_POLL_MS, ended.signal)
      isSuperseded = (await this.#isSuperseded()) && !daemon.hasReported('started')
    }
    if (!isOver() && !isSuperseded) await firstAbort(this.#stopping.signal, ended.signal)
    if (this.#isStopping && daemon.hasReported('started')) await this.#handBack(daemon)
    daemon.stop()
    const exit = await daemon.exited
    this.#readyFile.set(false)
    return exit
  }

  /** Lets a supervisor that idles take the node over before this one stops its daemon. */
  async #handBack(daemon: SupervisedDaemon): Promise<void> {
    this.#claims.release()
    const deadline = this.#clock.bootMs() + HAND_BACK_LIMIT_MS
    while (!daemon.hasEnded && this.#clock.bootMs() < deadline && (await this.#orFalse(this.#claims.hasOthers()))) {
      await delay(this.#clock, CLAIMS_POLL_MS)
    }
  }

  #onMessage(message: DaemonMessage): void {
    if (message.type === 'heartbeat') {
      this.#readyFile.set(message.isReady)
    } else if (message.type === 'stopped-predecessor') {
      this.#hasStoppedPredecessor = true
    } else if (message.type === 'started') {
      this.#hasHadNode = true
      this.#hasStoppedPredecessor = false
      this.#killedStarts = 0
      this.#backoff.reset()
      if (!this.#isStopping) void this.#orFalse(this.#claims.claim())
    }
  }

  async #pauseAfter(daemon: SupervisedDaemon, { code, how }: DaemonExit): Promise<void> {
    if (daemon.hasReported('handed-over')) {
      const deadline = this.#clock.bootMs() + CLAIM_LIMIT_MS
      while (!this.#isStopping && this.#clock.bootMs() < deadline && !(await this.#isSuperseded())) {
        await this.#pause(CLAIMS_POLL_MS)
      }
    } else if (daemon.hasReported('started') || (code === null && ++this.#killedStarts <= MAX_KILLED_STARTS)) {
      // The line follows the start of the next daemon, which must not wait for the logger to load.
      setImmediate(() => this.#log().error('daemon-died', `the daemon (pid ${daemon.pid}) ${how}; restarted it`))
    } else if (!(await this.#isSuperseded())) {
      const delayMs = this.#backoff.next()
      this.#log().warn('daemon-start-failed', `the daemon ${how} during its start; the next start is in ${delayMs} ms`)
      await this.#pause(delayMs)
    }
  }

  #pause(delayMs: number): Promise<void> {
    return delay(this.#clock, delayMs, this.#stopping.signal)
  }

  #isSuperseded(): Promise<boolean> {
    return this.#orFalse(this.#claims.isSuperseded())
  }

  /** A fault of the state directory must not leave the node without a daemon, so the supervisor then acts as the only one. */
  async #orFalse(work: Promise<unknown>): Promise<boolean> {
    try {
      return (await work) === true
    } catch (error) {
      this.#log().warn('claims-unusable', `cannot check for other supervisors of this node: ${inOneLine(error)}`)
      return false
    }
  }
}

/** Resolves when one of the signals aborts; none may have aborted before. */
function firstAbort(...signals: readonly AbortSignal[]): Promise<void> {
  const done = new AbortController()
  return new Promise<void>((resolve) => {
    for (const signal of signals) signal.addEventListener('abort', () => resolve(), { signal: done.signal })
  }).finally(() => done.abort())
}
