// `flannelette run --supervise`: process 1 of a container, which keeps a daemon running there. A container runtime restarts
// too slowly for a process in the data path, and would restart an old pod whose daemon has handed the node over.
//
//   the daemon                          the supervisor
//   dies or hangs after its start       starts the next one at once
//   fails to start                      starts the next one after a back-off; ends if the settings were never usable
//   needs a restart of the node         lets the next one stop the running daemon, once
//   hands the node over                 idles while a supervisor with a higher claim runs (supervisor-claims.ts)
//   ends before it has passed its trial leaves the node to the older supervisor, and idles while that runs
//
// A rollout halts only while the old pod is ready and the new one is not: Kubernetes deletes an old pod that is not ready, and
// then goes on to the next node. So the old supervisor keeps its ready file until the new one has proven its claim.
import { randomUUID } from 'node:crypto'
import { Backoff } from '../../base/backoff.ts'
import { delay, systemClock } from '../../base/clock.ts'
import { EXIT, inOneLine } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { reapOrphans } from '../../base/orphans.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { RunOptions } from '../../config/options.ts'
import { explainChange } from '../../model/state/change-record.ts'
import { SupervisorClaims } from '../../model/state/supervisor-claims.ts'
import { isOnTerminal, openLog, stopSignal } from '../own-process.ts'
import type { DaemonMessage, DaemonStanding, Succession } from './link.ts'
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
  /** Orders the changes of the own claim. */
  readonly #claimChanges = new SerialQueue()
  readonly #stateDirectory: string
  readonly #readyFile: ReadyFile
  /** Opened at the first line, because the logger takes memory and most supervisors never write one. */
  readonly #log: () => ReturnType<typeof openLog>
  #daemon: SupervisedDaemon | null = null
  #hasHadNode = false
  #killedStarts = 0
  /** Whether the settings of this supervisor have worked. Those that have `failed` must not cost a second gap. */
  #settings: 'none' | 'proven' | 'failed' = 'none'
  /** True from a handover until a successor has proven itself, or the next own daemon has started. */
  #isStandingBy = false

  constructor(options: RunOptions) {
    this.#log = memoizeLast(() => openLog(options, this.#clock))
    this.#stateDirectory = options.stateDirectory
    this.#claims = new SupervisorClaims(options.stateDirectory, process.env.POD_NAME || randomUUID())
    this.#readyFile = new ReadyFile(options.readyFile, (message) => this.#log().warn('ready-file-unwritable', message))
    void stopSignal(options).then(() => this.#stopping.abort())
    if (!isOnTerminal(options)) process.on('SIGHUP', () => this.#daemon?.resync())
  }

  async run(): Promise<number> {
    this.#settings = await this.#orElse('none', () => this.#claims.resume())
    const exitCode = await this.#runDaemons()
    this.#readyFile.set(false)
    await this.#changeClaim(async () => this.#claims.withdraw())
    return exitCode
  }

  async #runDaemons(): Promise<number> {
    let succession: Succession = 'take-over'
    while (await this.#awaitTurn()) {
      reapOrphans()
      const daemon: SupervisedDaemon = new SupervisedDaemon(succession, (message) => this.#onMessage(daemon, message))
      const knownClaim = await this.#latestOtherClaim()
      const exit = await this.#watch(daemon)
      if (this.#isStopping) return daemon.hasReported('started') ? (exit.code ?? EXIT.failed) : EXIT.ok
      if (this.#hasFailedTrial(daemon)) await this.#giveNodeBack(exit)
      const hasFailed = this.#settings === 'failed'
      // The container ends, so that the orchestrator shows the failure.
      if (FINAL_CODES.includes(exit.code) && !this.#hasHadNode && !hasFailed) return exit.code!
      succession = daemon.hasReported('restart-needed') && !hasFailed ? 'restart' : 'take-over'
      if (daemon.hasReported('handed-over')) await this.#awaitNewClaim(knownClaim)
      else if (succession === 'take-over' && !(await this.#mustYield())) await this.#pauseAfter(daemon, exit)
    }
    return EXIT.ok
  }

  get #isStopping(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Resolves with false if this supervisor is to stop. */
  async #awaitTurn(): Promise<boolean> {
    if (await this.#mustYield()) {
      const remedy = 'undo the change, or delete this pod to try it again'
      this.#log().error(
        'supervisor-failed',
        `the new settings have failed: the older supervisor has the node; ${remedy}`,
      )
      while (!this.#isStopping && (await this.#mustYield())) await this.#pause(CLAIMS_POLL_MS)
    }
    if (await this.#isSuperseded()) await this.#idle()
    return !this.#isStopping
  }

  async #mustYield(): Promise<boolean> {
    return this.#settings === 'failed' && this.#orElse(false, () => this.#claims.hasOthers())
  }

  /** Resolves when no newer supervisor runs, or at a signal. */
  async #idle(): Promise<void> {
    this.#log().info('supervisor-standby', 'a newer supervisor has the node: standing by in case its settings fail')
    let wasReplaced = false
    while (!this.#isStopping && (await this.#isSuperseded())) {
      if (!wasReplaced) {
        wasReplaced = await this.#orElse(false, () => this.#claims.isReplaced())
        this.#isStandingBy = !wasReplaced
        this.#readyFile.set(this.#isStandingBy)
        if (wasReplaced)
          this.#log().info('supervisor-idle', 'its settings work: idling until this supervisor is stopped')
      }
      await this.#pause(CLAIMS_POLL_MS)
    }
    if (this.#isStopping) return
    // Besides a failure, an undo at the moment of a takeover deletes the new pod and keeps this one.
    this.#log().warn('supervisor-resumed', 'the newer supervisor has failed or ended: starting a daemon')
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
    this.#isStandingBy = daemon.hasReported('handed-over')
    if (!this.#isStandingBy) this.#readyFile.set(false)
    return exit
  }

  /** Lets a supervisor that idles take the node over before this one stops its daemon. */
  async #handBack(daemon: SupervisedDaemon): Promise<void> {
    await this.#changeClaim(async () => this.#claims.release())
    const deadline = this.#clock.bootMs() + HAND_BACK_LIMIT_MS
    const hasOthers = () => this.#orElse(false, () => this.#claims.hasOthers())
    while (!daemon.hasEnded && this.#clock.bootMs() < deadline && (await hasOthers())) {
      await delay(this.#clock, CLAIMS_POLL_MS)
    }
  }

  #onMessage(daemon: SupervisedDaemon, message: DaemonMessage): void {
    if (message.type === 'heartbeat') {
      if (!daemon.hasReported('handed-over')) this.#onHeartbeat(message)
      return
    }
    if (message.type === 'started') {
      this.#hasHadNode = true
      this.#isStandingBy = false
      this.#killedStarts = 0
      this.#backoff.reset()
    }
    const takesNode = message.type === 'started' || message.type === 'replacing'
    if (takesNode && this.#settings !== 'proven' && !this.#isStopping) {
      void this.#changeClaim(() => this.#claims.claimOnTrial())
    }
  }

  #onHeartbeat({ isReady, isProven }: DaemonStanding): void {
    if (isProven && isReady && this.#settings !== 'proven' && !this.#isStopping) {
      this.#settings = 'proven'
      void this.#changeClaim(() => this.#claims.claim())
    }
    if (!this.#isStandingBy) this.#readyFile.set(isReady && this.#settings === 'proven')
  }

  #hasFailedTrial(daemon: SupervisedDaemon): boolean {
    const hasTakenNode = daemon.hasReported('replacing') || daemon.hasReported('started')
    return hasTakenNode && this.#settings !== 'proven' && !daemon.hasReported('handed-over')
  }

  /** The older supervisor starts its daemon as soon as the claim has no lock. That daemon reports the reason. */
  async #giveNodeBack({ how }: DaemonExit): Promise<void> {
    this.#settings = 'failed'
    await this.#orElse(undefined, async () => explainChange(this.#stateDirectory, `the new daemon ${how}`))
    await this.#changeClaim(async () => this.#claims.release())
  }

  /** Waits for the claim of the successor's supervisor, which may have failed already. `known`: the latest one before. */
  async #awaitNewClaim(known: string | undefined): Promise<void> {
    const deadline = this.#clock.bootMs() + CLAIM_LIMIT_MS
    let hasAppeared = false
    while (!hasAppeared && !this.#isStopping && this.#clock.bootMs() < deadline && !(await this.#isSuperseded())) {
      hasAppeared = (await this.#latestOtherClaim()) !== known
      await this.#pause(CLAIMS_POLL_MS) // a claim that has just appeared gets its lock in this time
    }
  }

  async #pauseAfter(daemon: SupervisedDaemon, { code, how }: DaemonExit): Promise<void> {
    if (daemon.hasReported('started') || (code === null && ++this.#killedStarts <= MAX_KILLED_STARTS)) {
      // The line follows the start of the next daemon, which must not wait for the logger to load.
      setImmediate(() => this.#log().error('daemon-died', `the daemon (pid ${daemon.pid}) ${how}; restarted it`))
    } else if (!(await this.#isSuperseded())) {
      const delayMs = daemon.hasReported('replacing') ? 0 : this.#backoff.next()
      this.#log().warn('daemon-start-failed', `the daemon ${how} during its start; the next start is in ${delayMs} ms`)
      await this.#pause(delayMs)
    }
  }

  #pause(delayMs: number): Promise<void> {
    return delay(this.#clock, delayMs, this.#stopping.signal)
  }

  #isSuperseded(): Promise<boolean> {
    return this.#orElse(false, () => this.#claims.isSuperseded())
  }

  #latestOtherClaim(): Promise<string | undefined> {
    return this.#orElse(undefined, async () => this.#claims.latestOther())
  }

  #changeClaim(change: () => Promise<void>): Promise<void> {
    return this.#claimChanges.run(() => this.#orElse(undefined, change))
  }

  /** A fault of the state directory must not leave the node without a daemon, so the supervisor then acts as the only one. */
  async #orElse<Result>(alone: NoInfer<Result>, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      this.#log().warn('claims-unusable', `cannot check for other supervisors of this node: ${inOneLine(error)}`)
      return alone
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
