// The way back from a change. A start is on trial if its network config differs from the persisted one, or if it has made a
// running daemon end. What worked before is recorded first (change-record.ts), and the record is removed once the node forwards.
//
// So every failure looks the same to the next start, whether it was an error, a crash or a hang, and whichever process makes that
// start: it finds the record, and uses the config that last worked. It does so once; the start after it tries the change again.
import { isDeepStrictEqual } from 'node:util'
import { type Clock, delay } from '../../base/clock.ts'
import { FlanneletteError, inOneLine, withRemedy } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { sanitize } from '../../base/text.ts'
import { parsePlainJson } from '../../config/json-document.ts'
import {
  CHANGE_FILE,
  type ChangeRecord,
  readChange,
  removeChange,
  writeChange,
} from '../../model/state/change-record.ts'
import { fromWritten, type PersistedLease, type StateDirectory, toWritten } from '../../model/state/state-directory.ts'
import { hasUnprovenClaim } from '../../model/state/supervisor-claims.ts'
import { type Condition, condition, messageOf, remedyOf } from '../../model/status/conditions.ts'
import { failedCheck } from '../../model/status/node-state.ts'
import type { NodeReport } from './node-report.ts'

/** Time within which a change must forward, milliseconds. */
export const CHANGE_LIMIT_MS = 30_000
/** Interval at which a trial reads the report and the clock, milliseconds. */
const POLL_MS = 500
/** Characters of a reason that are kept. */
const MAX_REASON_LENGTH = 500

interface WayBackOptions {
  readonly state: StateDirectory
  readonly clock: Clock
  readonly log: Log
}

/** What the end of a trial depends on. */
export interface TrialRules {
  readonly report: () => NodeReport
  /** Time for which the daemon must stay alive after its start, milliseconds. */
  readonly probationMs: number
  /** False for a successor that its predecessor has judged already. */
  readonly mustForward: boolean
}

export class WayBack {
  readonly #options: WayBackOptions
  /** The change that this process tries, and the boot-clock time of its beginning. */
  #trial: { readonly record: ChangeRecord; readonly sinceMs: number } | null = null
  /** The change from which this node has gone back. */
  #failed: ChangeRecord | null = null
  #conditions: readonly Condition[] = []
  #hasOldConfig = false

  constructor(options: WayBackOptions) {
    this.#options = options
  }

  get isOnTrial(): boolean {
    return this.#trial !== null
  }

  /** True while the node runs with an earlier config because the one in the store does not work. */
  get hasOldConfig(): boolean {
    return this.#hasOldConfig
  }

  get conditions(): readonly Condition[] {
    return this.#conditions
  }

  /** Records what works, before a start with `triedConfig` changes anything. A node without a lease has nothing to go back to. */
  begin(persisted: PersistedLease | null, triedConfig: string): void {
    if (persisted === null || persisted.isLost) return
    const record = {
      WorkingConfig: persisted.config,
      WorkingLease: toWritten(persisted.lease),
      TriedConfig: triedConfig,
    }
    this.#trial = { record, sinceMs: this.#options.clock.bootMs() }
    this.#failed = null
    this.#conditions = []
    this.#tryOnRecord((directory) => writeChange(directory, record))
  }

  /** Goes back if an earlier process has left a record. Call it with the state directory locked. */
  resume(): void {
    const record = this.isOnTrial ? null : this.#tryOnRecord(readChange)
    if (record !== null) this.goBack(record)
  }

  /** Prepares the next start to use the config that last worked. */
  goBack(record: ChangeRecord): void {
    const { state } = this.#options
    this.#tryOnRecord(() => {
      const persisted = state.readLease()
      if (persisted === null || persisted.isLost) return
      if (!isSameConfig(persisted.config, record.WorkingConfig)) {
        // A version that knows no record may have applied another config in the meantime.
        if (!isSameConfig(persisted.config, record.TriedConfig)) return
        state.writeLease({ ...persisted, config: record.WorkingConfig, lease: fromWritten(record.WorkingLease) })
      }
      this.#failed = record
      this.#logFailure(this.#raise(record.Why ?? 'the daemon ended while it tried the change'))
    })
    this.#tryOnRecord(removeChange)
  }

  /** Reports a change that has failed beside the running node, before any trial. Logs each cause once. */
  refuse(why: string): void {
    const [before] = this.#conditions
    const failure = this.#raise(why)
    if (before === undefined || messageOf(before) !== messageOf(failure)) this.#logFailure(failure)
  }

  /** Continues to report the failed change of a predecessor, whose config this daemon has inherited. */
  inherit(why: string | undefined): void {
    if (typeof why === 'string') this.#raise(why)
  }

  /** Returns the raw config to start with, given that of the store. Begins a trial if that is a new one. */
  choose(stored: string, persisted: PersistedLease | null): string {
    this.#hasOldConfig = false
    if (this.isOnTrial || persisted === null || isSameConfig(stored, persisted.config)) return stored
    if (this.whyFailed(stored) === '') {
      this.begin(persisted, stored)
      return stored
    }
    this.#hasOldConfig = true
    return persisted.config
  }

  /** Notes that the start has refused the config in the store without a trial, and uses the persisted one. */
  keepOldConfig(): void {
    this.#hasOldConfig = true
  }

  /** Returns why this node has gone back from that config; empty if it has not. */
  whyFailed(rawConfig: string): string {
    if (this.#failed === null || !isSameConfig(rawConfig, this.#failed.TriedConfig)) return ''
    return this.#failed.Why ?? 'the daemon ended while it tried it'
  }

  /** Called whenever the store holds the running config. The failure is over unless a pod whose change has failed remains. */
  onConfigInStore(): void {
    this.#hasOldConfig = false
    if (this.#conditions.length === 0 || this.#tryOnRecord(hasUnprovenClaim) === true) return
    this.#conditions = []
    this.#failed = null
    this.#options.log.info('change-undone', 'the change that had failed was undone')
  }

  /**
   * Resolves when the node has started and a trial, if there is one, has passed.
   * @throws what `starting` throws; FlanneletteError `change-failed` after {@link CHANGE_LIMIT_MS}
   */
  async watch(starting: Promise<void>, rules: TrialRules): Promise<void> {
    const ended = new AbortController()
    try {
      const passed = starting.then(() => this.#awaitForwarding(rules, ended.signal))
      await Promise.race([passed, this.#enforceLimit(rules, ended.signal)])
    } finally {
      ended.abort()
    }
    this.endTrial()
  }

  /** Ends the trial without a way back. */
  endTrial(): void {
    if (this.#trial !== null) this.#tryOnRecord(removeChange)
    this.#trial = null
  }

  /** Ends the trial as failed, and returns its record; `null` without a trial. */
  fail(error: unknown): ChangeRecord | null {
    if (this.#trial === null) return null
    const record = { ...this.#trial.record, Why: sanitize(inOneLine(error), MAX_REASON_LENGTH) }
    this.#trial = null
    this.#tryOnRecord((directory) => writeChange(directory, record))
    return record
  }

  async #awaitForwarding({ report, probationMs, mustForward }: TrialRules, ended: AbortSignal): Promise<void> {
    if (!this.isOnTrial) return
    const { clock } = this.#options
    if (probationMs > 0) await delay(clock, probationMs, ended)
    while (mustForward && !ended.aborted && !isForwarding(report())) await delay(clock, POLL_MS, ended)
  }

  /** A start that waits for its config or its subnet is not on trial yet, and has no limit. */
  async #enforceLimit({ report }: TrialRules, ended: AbortSignal): Promise<void> {
    const { clock } = this.#options
    while (this.#trial === null || clock.bootMs() - this.#trial.sinceMs < CHANGE_LIMIT_MS) {
      await delay(clock, POLL_MS, ended)
      if (ended.aborted) return
    }
    const { conditions, stage } = report()
    const obstacle = conditions.find(stage === 'running' ? stopsAllPackets : ({ code }) => code === 'store-waiting')
    const cause = obstacle === undefined ? '' : `: ${messageOf(obstacle)}`
    throw new FlanneletteError('change-failed', `the node did not forward within ${CHANGE_LIMIT_MS / 1000} s${cause}`)
  }

  #raise(why: string): Condition {
    const failure = condition('change-failed', 'node', { cause: sanitize(why, MAX_REASON_LENGTH) })
    this.#conditions = [failure]
    return failure
  }

  #logFailure(failure: Condition): void {
    this.#options.log.error('change-failed', withRemedy(messageOf(failure), remedyOf(failure)))
  }

  /** A full disk or a damaged record must not stop a start: it only costs the way back after a crash. */
  #tryOnRecord<Result>(work: (stateDirectory: string) => Result): Result | null {
    const { state, log } = this.#options
    try {
      return work(state.path)
    } catch (error) {
      log.warn('change-record-unusable', `cannot use ${state.path}/${CHANGE_FILE}: ${inOneLine(error)}`)
      return null
    }
  }
}

function stopsAllPackets(fault: Condition): boolean {
  return failedCheck(fault) === 'device'
}

/** A pending peer does not count: one faulty peer must not keep this node from a config that all others use. */
function isForwarding({ stage, conditions }: NodeReport): boolean {
  return stage === 'running' && !conditions.some(stopsAllPackets)
}

/** Returns whether two raw network configs differ at most in their layout. */
export function isSameConfig(first: string, second: string): boolean {
  if (first === second) return true
  try {
    return isDeepStrictEqual(parsePlainJson(first), parsePlainJson(second))
  } catch {
    return false // a text that is not JSON equals only itself
  }
}
