// A change of the network config in one daemon, as a state machine without I/O. rollout.ts carries out its effects.
//
//   stable ──▶ checking ──▶ (restart) ──▶ trying ──▶ stable
//                ▲  │                       ├──────▶ rolled-back
//                │  ▼                       └──────▶ ended
//              rejected
//
// A trial first records what has worked (change-record.ts), and removes the record once the node forwards. So an error, a crash
// and a hang look the same to the next start: it finds the record, and rolls back. The start after that tries the change again.
import { isSameConfig } from '../../config/config-changes.ts'
import { encryptionLoss } from '../../config/encryption.ts'
import { type PersistedLease, toWritten } from '../../model/state/state-directory.ts'
import type { ChangeRecord } from '../state/change-record.ts'

/** Time within which a change must forward, milliseconds. */
export const CHANGE_LIMIT_MS = 30_000
/** Time after which a rejected config is checked again, milliseconds. */
export const RECHECK_MS = 60_000

/** `config` is the raw config of the change. Times are those of the boot clock. */
export type RolloutState = Readonly<
  | { state: 'stable' }
  /** The store's config is not valid or is refused, and the node has started with the persisted one. */
  | { state: 'holding' }
  /** The config is checked beside the running node. The `reason` of an earlier failure is reported meanwhile. */
  | { state: 'checking'; config: string; reason: string | null }
  | { state: 'rejected'; config: string; reason: string; recheckAtMs: number }
  /** `isReplacement`: this supervised daemon has made another one end. */
  | { state: 'trying'; record: ChangeRecord; deadlineMs: number; isReplacement: boolean }
  /** `isInStore`: the store is known to hold the failed config in place of the running one. */
  | { state: 'rolled-back'; config: string; reason: string; isInStore: boolean }
  /** The start has failed, and this process makes no other. */
  | { state: 'ended' }
>

/** The failure that a daemon passes to its successor. JSON, and part of the protocol between versions. */
export interface FailedConfig {
  readonly config: string
  /** True if the config has failed its trial, and false if only the check. */
  readonly wasTried: boolean
}

/** `persisted` is the content of the state directory at the time of the event. */
export type RolloutEvent = Readonly<
  | { type: 'record-found'; record: ChangeRecord; persisted: PersistedLease | null }
  | { type: 'failure-inherited'; reason: string; failed: FailedConfig }
  /** A supervised daemon is about to make the running one end. */
  | { type: 'replacing'; config: string; persisted: PersistedLease | null }
  /** A start has read a valid config from the store. */
  | { type: 'config-read'; config: string; persisted: PersistedLease | null }
  | { type: 'config-invalid' }
  | { type: 'forwarding' }
  /** `isUsageError`: the operator must correct a file of this host, so no rollback follows. */
  | { type: 'start-failed'; reason: string; isUsageError: boolean; persisted: PersistedLease | null }
  | { type: 'takeover-failed' }
  | { type: 'stopped' }
  /** The store holds another config than the running one. */
  | { type: 'store-differs'; config: string; mayApply: boolean }
  | { type: 'store-agrees'; hasFailedPod: boolean }
  | { type: 'check-passed' }
  | { type: 'check-failed'; reason: string; running: string }
>

export type RolloutEffect = Readonly<
  | { type: 'write-record'; record: ChangeRecord }
  | { type: 'remove-record' }
  | { type: 'restore-lease'; record: ChangeRecord; persisted: PersistedLease }
  | { type: 'check-start'; config: string }
  | { type: 'restart' }
  | { type: 'log-failure'; reason: string }
  | { type: 'log-kept-encryption'; reason: string }
  | { type: 'log-undone' }
>

type Step = readonly [RolloutState, readonly RolloutEffect[]]
type EventOf<Type extends RolloutEvent['type']> = Extract<RolloutEvent, { type: Type }>

const STABLE: RolloutState = { state: 'stable' }
const ENDED: RolloutState = { state: 'ended' }
const REMOVE_RECORD: RolloutEffect = { type: 'remove-record' }

/** Returns the next state, and the effects in their order. The process may die after any of them. */
export function nextRollout(current: RolloutState, event: RolloutEvent, nowMs: number): Step {
  if (current.state === 'ended') return [current, []]
  if (current.state === 'trying') return duringTrial(current, event)
  switch (event.type) {
    case 'record-found':
      return rollBack(event.record, event.persisted)
    case 'failure-inherited':
      return [inherit(event, nowMs), []]
    case 'replacing':
      return beginTrial(current, event, nowMs)
    case 'config-read':
      return onConfigRead(current, event, nowMs)
    case 'config-invalid':
      return [current.state === 'rolled-back' ? { ...current, isInStore: true } : { state: 'holding' }, []]
    case 'start-failed':
      return [ENDED, []]
    case 'stopped':
      return [current.state === 'checking' ? STABLE : current, []]
    case 'store-differs':
      return onStoreDiffers(current, event, nowMs)
    case 'store-agrees':
      return onStoreAgrees(current, event)
    case 'check-passed':
      return current.state === 'checking' ? [STABLE, [{ type: 'restart' }]] : [current, []]
    case 'check-failed':
      return reject(current, event, nowMs)
    case 'forwarding':
    case 'takeover-failed':
      return [current, []]
  }
}

/** Returns the cause that the condition `change-failed` reports; `null` without that condition. */
export function reasonOf(current: RolloutState): string | null {
  return 'reason' in current ? current.reason : null
}

/** Returns whether the config has failed its trial in this node, which then does not try it again. */
export function isRolledBack(current: RolloutState, config: string): boolean {
  return current.state === 'rolled-back' && isSameConfig(current.config, config)
}

function duringTrial(trial: Extract<RolloutState, { state: 'trying' }>, event: RolloutEvent): Step {
  switch (event.type) {
    case 'forwarding':
    case 'takeover-failed':
      return [STABLE, [REMOVE_RECORD]]
    case 'stopped':
      // A stop is no failure. But an older supervisor that takes the node back needs the config that worked.
      return trial.isReplacement ? [trial, []] : [STABLE, [REMOVE_RECORD]]
    case 'config-invalid':
      return [{ state: 'holding' }, [REMOVE_RECORD]]
    case 'start-failed': {
      const record = { ...trial.record, Why: event.reason }
      // After a replacement the supervisors decide which of them rolls back.
      if (trial.isReplacement) return [ENDED, [{ type: 'write-record', record }]]
      if (event.isUsageError) return [ENDED, [REMOVE_RECORD]]
      const [next, effects] = rollBack(record, event.persisted)
      return [next, [{ type: 'write-record', record }, ...effects]]
    }
    default:
      return [trial, []]
  }
}

function onConfigRead(current: RolloutState, event: EventOf<'config-read'>, nowMs: number): Step {
  const isNew = event.persisted !== null && !isSameConfig(event.config, event.persisted.config)
  if (current.state !== 'rolled-back') return isNew ? beginTrial(STABLE, event, nowMs) : [STABLE, []]
  if (isNew && !isRolledBack(current, event.config)) return beginTrial(STABLE, event, nowMs)
  return [{ ...current, isInStore: isNew }, []]
}

/** A node without a lease has nothing to roll back to, and makes no trial. */
function beginTrial(current: RolloutState, event: EventOf<'replacing' | 'config-read'>, nowMs: number): Step {
  const { type, config, persisted } = event
  if (persisted === null || persisted.isLost) return [current, []]
  const record = { WorkingConfig: persisted.config, WorkingLease: toWritten(persisted.lease), TriedConfig: config }
  const deadlineMs = nowMs + CHANGE_LIMIT_MS
  return [
    { state: 'trying', record, deadlineMs, isReplacement: type === 'replacing' },
    [{ type: 'write-record', record }],
  ]
}

/** The record is removed last, so that a crash on the way repeats the rollback. */
function rollBack(record: ChangeRecord, persisted: PersistedLease | null): Step {
  if (persisted === null || persisted.isLost) return [STABLE, [REMOVE_RECORD]]
  const { WorkingConfig, TriedConfig, Why = 'the daemon ended while it tried the change' } = record
  const effects: RolloutEffect[] = []
  if (!isSameConfig(persisted.config, WorkingConfig)) {
    // A version that knows no record may have applied another config in the meantime.
    if (!isSameConfig(persisted.config, TriedConfig)) return [STABLE, [REMOVE_RECORD]]
    // The node has started with encryption or with a new PSK, and only the operator may take that back.
    if (encryptionLoss(TriedConfig, WorkingConfig) !== null) {
      return [STABLE, [{ type: 'log-kept-encryption', reason: Why }, REMOVE_RECORD]]
    }
    effects.push({ type: 'restore-lease', record, persisted })
  }
  const reason = withEncryptionWarning(Why, TriedConfig, WorkingConfig)
  effects.push({ type: 'log-failure', reason }, REMOVE_RECORD)
  return [{ state: 'rolled-back', config: TriedConfig, reason, isInStore: false }, effects]
}

function inherit({ reason, failed }: EventOf<'failure-inherited'>, nowMs: number): RolloutState {
  const { config, wasTried } = failed
  if (wasTried) return { state: 'rolled-back', config, reason, isInStore: false }
  return { state: 'rejected', config, reason, recheckAtMs: nowMs }
}

function onStoreDiffers(current: RolloutState, { config, mayApply }: EventOf<'store-differs'>, nowMs: number): Step {
  const isRecent = current.state === 'rejected' && isSameConfig(current.config, config) && nowMs < current.recheckAtMs
  if (!mayApply || current.state === 'checking' || isRecent || isRolledBack(current, config)) return [current, []]
  return [{ state: 'checking', config, reason: reasonOf(current) }, [{ type: 'check-start', config }]]
}

/** The failure is over, unless a pod remains whose flags or image have failed. */
function onStoreAgrees(current: RolloutState, { hasFailedPod }: EventOf<'store-agrees'>): Step {
  if (reasonOf(current) === null) return [STABLE, []]
  if (!hasFailedPod) return [STABLE, [{ type: 'log-undone' }]]
  return [current.state === 'rolled-back' ? { ...current, isInStore: false } : current, []]
}

/** Logs each cause once. */
function reject(current: RolloutState, event: EventOf<'check-failed'>, nowMs: number): Step {
  if (current.state !== 'checking') return [current, []]
  const reason = withEncryptionWarning(event.reason, current.config, event.running)
  const rejected: RolloutState = { state: 'rejected', config: current.config, reason, recheckAtMs: nowMs + RECHECK_MS }
  return [rejected, reason === current.reason ? [] : [{ type: 'log-failure', reason }]]
}

function withEncryptionWarning(reason: string, failed: string, running: string): string {
  return encryptionLoss(failed, running) === 'encryption' ? `its tunnel is still not encrypted: ${reason}` : reason
}
