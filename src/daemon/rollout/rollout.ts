// Runs the state machine of rollout-state.ts: turns calls of the daemon into events, and carries out the effects.

import type { Clock } from '../../base/clock.ts'
import { inOneLine, withRemedy } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { sanitize } from '../../base/text.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { BusyPort } from '../../config/tunnel-port.ts'
import { keepsSubnets } from '../../model/lease/stranded.ts'
import { fromWritten, type PersistedLease, type StateDirectory } from '../../model/state/state-directory.ts'
import { type Condition, condition, messageOf, remedyOf } from '../../model/status/conditions.ts'
import { TunnelPortError } from '../backend/tunnel-port.ts'
import { CHANGE_FILE, readChange, removeChange, writeChange } from '../state/change-record.ts'
import { hasUnprovenClaim } from '../state/supervisor-claims.ts'
import { ContestedPort } from './contested-port.ts'
import {
  type FailedConfig,
  isRolledBack,
  nextRollout,
  type RolloutEffect,
  type RolloutEvent,
  type RolloutState,
  reasonOf,
} from './rollout-state.ts'

/** Characters of a reason that are kept. */
const MAX_REASON_LENGTH = 500

interface RolloutOptions {
  readonly state: StateDirectory
  readonly clock: Clock
  readonly log: Log
  /** For `--apply-config`: rejects with the blocker of a start. Default: a changed config waits for the next start. */
  readonly checkStart?: ((rawConfig: string) => Promise<unknown>) | undefined
  /** True for the first start after a reboot. Default: false. */
  readonly isAfterBoot?: boolean
}

export class Rollout {
  readonly #options: RolloutOptions
  readonly #port: ContestedPort
  #current: RolloutState = { state: 'stable' }
  #onRestartDue = () => {}
  #onChange = () => {}

  constructor(options: RolloutOptions) {
    this.#options = options
    this.#port = new ContestedPort(options.state.path, options.clock, options.log)
  }

  get current(): RolloutState {
    return this.#current
  }

  get isOnTrial(): boolean {
    return this.#current.state === 'trying'
  }

  /** True while the node runs with an earlier config because the one in the store does not work. */
  get hasOldConfig(): boolean {
    const current = this.#current
    return current.state === 'holding' || (current.state === 'rolled-back' && current.isInStore)
  }

  get conditions(): readonly Condition[] {
    const reason = reasonOf(this.#current)
    if (reason === null) return []
    const { busy } = this.#port
    return [changeFailed(reason), ...(busy === null ? [] : [condition('tunnel-port-busy', String(busy.port), busy)])]
  }

  /** What a successor needs to continue from this state. */
  get failedConfig(): FailedConfig | undefined {
    const current = this.#current
    return 'config' in current ? { config: current.config, wasTried: current.state === 'rolled-back' } : undefined
  }

  dispatch(event: RolloutEvent): void {
    const [next, effects] = nextRollout(this.#current, event, this.#options.clock.bootMs())
    this.#current = next
    for (const effect of effects) this.#carryOut(effect)
    this.#onChange()
  }

  /** Calls the listener after each event, in place of that of an earlier start. */
  watch(listener: () => void): void {
    this.#onChange = listener
  }

  /** Resolves when the node should start again with the store's config. Each start calls it once. */
  awaitRestartDue(): Promise<'config-changed'> {
    return new Promise((resolve) => {
      this.#onRestartDue = () => resolve('config-changed')
    })
  }

  /** Rolls back if an earlier process has left a record. Call it with the state directory locked. */
  resume(): void {
    const { checkStart, isAfterBoot = false } = this.#options
    // A node that does not apply changes by itself would never try the port again.
    this.#port.resume(isAfterBoot && checkStart !== undefined)
    const record = this.#tryOnRecord(readChange)
    if (record !== null) this.dispatch({ type: 'record-found', record, persisted: this.#options.state.readLease() })
  }

  /** Continues from the failed change of a predecessor, if it had one. */
  inherit({ failedChange, failedConfig }: { failedChange?: string; failedConfig?: FailedConfig | undefined }): void {
    if (failedChange === undefined || failedConfig === undefined) return
    this.dispatch({ type: 'failure-inherited', reason: failedChange, failed: failedConfig })
  }

  /** Returns the raw config to start with, given that of the store. Begins a trial if that is a new one. */
  choose(stored: string, persisted: PersistedLease | null): string {
    if (persisted !== null && !persisted.isLost && this.#port.blockerOf(stored) !== null) return persisted.config
    this.dispatch({ type: 'config-read', config: stored, persisted })
    return this.hasOldConfig && persisted !== null ? persisted.config : stored
  }

  /** Reports a failed start. The process starts the node again unless the state is then `ended`. */
  fail(error: unknown, isUsageError = false): void {
    const persisted = this.isOnTrial ? this.#options.state.readLease() : null
    if (this.isOnTrial) this.#port.record(busyPortOf(error))
    this.dispatch({ type: 'start-failed', reason: reasonFor(error), isUsageError, persisted })
  }

  /** Returns why this node has rolled back from that config; empty if it has not. */
  whyFailed(rawConfig: string): string {
    return isRolledBack(this.#current, rawConfig) ? (reasonOf(this.#current) ?? '') : ''
  }

  /**
   * Returns false for a valid config that would take a subnet from running pods, which is the operator's decision. Also
   * false without a persisted lease, because the node could not roll back.
   */
  mayApply(rawConfig: string): boolean {
    const { state, checkStart } = this.#options
    const persisted = checkStart === undefined ? null : state.readLease()
    return persisted !== null && keepsSubnets(parseNetworkConfig(rawConfig), persisted.lease)
  }

  /** Called whenever the store holds the running config. */
  onStoreAgrees(): void {
    const hasFailedPod = reasonOf(this.#current) !== null && this.#tryOnRecord(hasUnprovenClaim) === true
    this.#port.record(null)
    this.dispatch({ type: 'store-agrees', hasFailedPod })
  }

  #carryOut(effect: RolloutEffect): void {
    const { state, log } = this.#options
    switch (effect.type) {
      case 'write-record':
        this.#tryOnRecord((directory) => writeChange(directory, effect.record))
        break
      case 'remove-record':
        this.#tryOnRecord(removeChange)
        break
      case 'restore-lease': {
        const { WorkingConfig: config, WorkingLease } = effect.record
        this.#tryOnRecord(() => state.writeLease({ ...effect.persisted, config, lease: fromWritten(WorkingLease) }))
        break
      }
      case 'check-start':
        void this.#check(effect.config)
        break
      case 'restart':
        log.info('config-applying', 'starting the node again with the changed network config')
        this.#onRestartDue()
        break
      case 'log-failure': {
        const failure = changeFailed(effect.reason)
        log.error('change-failed', withRemedy(messageOf(failure), remedyOf(failure)))
        break
      }
      case 'log-kept-encryption':
        log.warn(
          'rollback-refused',
          `keeping the new config after a failure, because the old one lacks its encryption or PSK: ${effect.reason}`,
        )
        break
      case 'log-undone':
        log.info('change-undone', 'the change that had failed was undone')
    }
  }

  async #check(config: string): Promise<void> {
    const { state, checkStart } = this.#options
    const checking = this.#current
    let result: RolloutEvent = { type: 'check-passed' }
    let busy: BusyPort | null = null
    try {
      const blocker = this.#port.blockerOf(config)
      if (blocker !== null) throw new TunnelPortError(blocker)
      await checkStart?.(config)
    } catch (error) {
      busy = busyPortOf(error)
      result = { type: 'check-failed', reason: reasonFor(error), running: state.readLease()?.config ?? config }
    }
    // After an undo, the check of another config may have begun.
    if (this.#current !== checking) return
    this.#port.record(busy)
    this.dispatch(result)
  }

  /** A full disk or a damaged record must not stop a start: it only costs the rollback after a crash. */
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

function busyPortOf(error: unknown): BusyPort | null {
  return error instanceof TunnelPortError ? error.busy : null
}

function reasonFor(error: unknown): string {
  return sanitize(inOneLine(error), MAX_REASON_LENGTH)
}

function changeFailed(reason: string): Condition {
  return condition('change-failed', 'node', { cause: sanitize(reason, MAX_REASON_LENGTH) })
}
