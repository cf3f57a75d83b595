// `flannelette run --supervise`: process 1 of a container, which keeps a daemon running there. A container runtime restarts
// too slowly for a process in the data path, and would restart an old pod whose daemon has handed the node over.
//
// This file passes one event at a time to the state machine of supervisor-state.ts, and carries out its effects.
import { randomUUID } from 'node:crypto'
import { systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { reapOrphans } from '../../base/orphans.ts'
import type { RunOptions } from '../../config/options.ts'
import { isOnTerminal, openLog, stopSignal } from '../own-process.ts'
import { explainChange } from '../state/change-record.ts'
import { SupervisorClaims } from '../state/supervisor-claims.ts'
import { startHeartbeatFile } from './heartbeat-file.ts'
import type { Succession } from './link.ts'
import { ReadyFile } from './ready-file.ts'
import { SupervisedDaemon } from './supervised-daemon.ts'
import {
  firstSupervisorState,
  isPastStart,
  nextSupervisor,
  type OtherClaims,
  type SupervisorEffect,
  type SupervisorEvent,
} from './supervisor-state.ts'

const ALONE: OtherClaims = { isSuperseded: false, isReplaced: false, hasOthers: false, latestOther: undefined }

/** Runs daemons until a signal. Resolves with the exit code. @throws FlanneletteError `usage` for an unusable ready file */
export function supervise(options: RunOptions): Promise<number> {
  return new Supervisor(options).run()
}

class Supervisor {
  readonly #clock = systemClock()
  readonly #claims: SupervisorClaims
  readonly #stateDirectory: string
  readonly #readyFile: ReadyFile
  readonly #stopHeartbeat: (() => void) | undefined
  /** Opened at the first line, because the logger takes memory and most supervisors never write one. */
  readonly #log: () => ReturnType<typeof openLog>
  readonly #events: SupervisorEvent[] = []
  #state = firstSupervisorState('none')
  #daemon: SupervisedDaemon | null = null
  #isReadingDue = true
  #readingTimer: NodeJS.Timeout | undefined
  /** Ends the wait for the next event. */
  #wake = () => {}

  constructor(options: RunOptions) {
    this.#log = memoizeLast(() => openLog(options, this.#clock))
    this.#stateDirectory = options.stateDirectory
    this.#claims = new SupervisorClaims(options.stateDirectory, process.env.POD_NAME || randomUUID())
    const warn = (message: string): void => this.#log().warn('ready-file-unwritable', message)
    this.#readyFile = new ReadyFile(options.readyFile, warn)
    if (options.readyFile !== undefined) this.#stopHeartbeat = startHeartbeatFile(options.readyFile, warn)
    void stopSignal(options).then(() => this.#post({ type: 'signal' }))
    if (!isOnTerminal(options)) process.on('SIGHUP', () => this.#resync())
  }

  async run(): Promise<number> {
    this.#state = firstSupervisorState(await this.#orElse('none', () => this.#claims.resume()))
    while (this.#state.phase.name !== 'ended') {
      const event = await this.#nextEvent()
      const [next, effects] = nextSupervisor(this.#state, event, this.#clock.bootMs())
      this.#state = next
      for (const effect of effects) await this.#carryOut(effect)
    }
    this.#stopHeartbeat?.()
    return this.#state.phase.exitCode
  }

  #post(event: SupervisorEvent): void {
    this.#events.push(event)
    this.#wake()
  }

  async #nextEvent(): Promise<SupervisorEvent> {
    for (;;) {
      const event = this.#events.shift()
      if (event !== undefined) return event
      if (!this.#isReadingDue) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
        continue
      }
      const claims = await this.#orElse(ALONE, () => this.#readClaims())
      // A start or a signal during the reading comes first, and the claims are then read again.
      if (this.#events.some(({ type }) => type !== 'heartbeat')) continue
      this.#isReadingDue = false
      return { type: 'claims-read', claims }
    }
  }

  /** Tests only the locks on which the state depends, because each test holds a free lock for a moment. */
  async #readClaims(): Promise<OtherClaims> {
    const { phase, settings } = this.#state
    const isSuperseded = await this.#claims.isSuperseded()
    const isReplaced = isSuperseded && (phase.name === 'idle' || (await this.#claims.isReplaced()))
    const hasOthers = (settings === 'failed' || phase.name === 'handing-back') && (await this.#claims.hasOthers())
    return { isSuperseded, isReplaced, hasOthers, latestOther: this.#claims.latestOther() }
  }

  async #carryOut(effect: SupervisorEffect): Promise<void> {
    switch (effect.type) {
      case 'start-daemon':
        return this.#startDaemon(effect.succession)
      case 'stop-daemon':
        return this.#daemon?.stop()
      case 'read-claims':
        return this.#scheduleReading(effect.afterMs)
      case 'set-ready':
        return this.#readyFile.set(effect.isReady)
      case 'claim-on-trial':
        return this.#orElse(undefined, () => this.#claims.claimOnTrial())
      case 'prove-claim':
        return this.#orElse(undefined, () => this.#claims.claim())
      case 'release-claim':
        return this.#orElse(undefined, async () => this.#claims.release())
      case 'withdraw-claim':
        return this.#orElse(undefined, async () => this.#claims.withdraw())
      case 'explain-change':
        return this.#orElse(undefined, async () => explainChange(this.#stateDirectory, effect.why))
      case 'log':
        return this.#log()[effect.level](effect.event, effect.message)
    }
  }

  #startDaemon(succession: Succession): void {
    reapOrphans()
    this.#daemon = new SupervisedDaemon(succession, (message) => this.#post(message))
    void this.#daemon.exited.then((exit) => this.#post({ type: 'exited', exit }))
  }

  #scheduleReading(afterMs: number): void {
    clearTimeout(this.#readingTimer)
    this.#isReadingDue = false
    this.#readingTimer = setTimeout(() => {
      this.#isReadingDue = true
      this.#wake()
    }, afterMs)
  }

  /** Passes SIGHUP on, except to a daemon that is starting, which may not handle it yet. */
  #resync(): void {
    const { phase } = this.#state
    if (phase.name === 'watching' && isPastStart(phase.progress)) this.#daemon?.resync()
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
