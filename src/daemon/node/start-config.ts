// The network config of a start: read from the store, waited for, or the one that was persisted with the lease, as after a
// change that has failed. Where the cluster assigns subnets, the start waits for its own as well.

import { Backoff } from '../../base/backoff.ts'
import { delay } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS, type BackendType } from '../../config/backend-rows.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { endEncryptionOf } from '../../config/encryption.ts'
import {
  DEFAULT_BACKEND,
  lacksBackend,
  type NetworkConfig,
  parseNetworkConfig,
  withExplicitBackend,
  withImpliedBackend,
} from '../../config/network-config.ts'
import { type Assignment, assignedSubnets, isAssigned } from '../../model/lease/assignment.ts'
import { backendKeptBy } from '../../model/lease/implied-backend.ts'
import { type LeaseStore, type OnStore, withDeadline } from '../../model/lease/lease-store.ts'
import { fromWritten, type PersistedLease } from '../../model/state/state-directory.ts'
import type { AgentOptions } from './agent-options.ts'
import { refusalOf } from './config-consent.ts'
import { type BackendSearch, findBackend } from './find-backend.ts'
import { giveUpSubnet } from './lost-subnet.ts'

export const START_RETRIES = { firstMs: 1000, maxMs: 30_000 }
/** Delay between two calls to a server that does not answer, as with flannel. */
const UNREACHABLE_RETRY_MS = 1000

/** Returns the milliseconds until the next call to a store that is unreachable, or refuses calls for the time being. */
export function outageDelayMs({ longestRetryMs = UNREACHABLE_RETRY_MS }: LeaseStore, backoffMs: number): number {
  return Math.min(backoffMs, longestRetryMs)
}

/** Delay before a config that has just appeared is read, milliseconds: the writer of a file may not have finished. */
const SETTLE_MS = 500

export interface StartConfig {
  readonly rawConfig: string
  readonly config: NetworkConfig
  readonly backend: BackendConfig
  /** `null` where daemons choose their subnets, in an outage, and in a takeover. */
  readonly assignment: Assignment | null
  /** Set when the store is unreachable, or holds a config that cannot be used: the config is the persisted one. */
  readonly outage: FlanneletteError | null
}

/**
 * Waits for a missing config, which it reads with back-off and when the store reports a config, and for a server that does
 * not answer. A node with a persisted lease starts with the config persisted with it, also while a server holds a config that
 * cannot be used; `outage` is the reason. @throws FlanneletteError `config-invalid`, and of the store
 */
export async function readConfig(
  options: AgentOptions,
  persisted: PersistedLease | null,
  signal: AbortSignal,
  onStore: OnStore,
): Promise<StartConfig> {
  const { store, clock, log, inherited, rollout } = options
  if (inherited !== undefined) return decodeStartConfig(inherited.config, backendKeptBy(fromWritten(inherited.lease)))
  let known = persisted === null ? null : persistedConfig(persisted)
  // The cluster may give a subnet to another node as soon as it no longer assigns it to this one.
  const loseSubnet = () => {
    giveUpSubnet(persisted, options)
    known = null
  }
  const backoff = new Backoff(START_RETRIES)
  while (true) {
    let assignment: Assignment | null = null
    try {
      if (store.readAssignment !== undefined) assignment = await withDeadline(clock, store.readAssignment(), store.name)
      if (assignment && persisted && !persisted.isLost && !isAssigned(persisted.lease, assignment)) loseSubnet()
      const stored = await withDeadline(clock, store.readNetworkConfig(), store.name)
      const read = await decodeWithLeases(stored, persisted, assignment, options)
      // A config that has no room for the subnets of the running pods cannot be used.
      if (assignment && persisted && isAssigned(persisted.lease, assignment)) assignedSubnets(read.config, assignment)
      onStore(true, null)
      return { ...chooseConfig(read, persisted, options), assignment }
    } catch (error) {
      if (!(error instanceof FlanneletteError)) throw error
      const { code } = error
      onStore(!isOutage(error), error)
      const isUnusable = store.remote && code === 'config-invalid'
      if (isUnusable && known !== null) rollout?.dispatch({ type: 'config-invalid' })
      if ((isOutage(error) || isUnusable) && known !== null) return { ...known, assignment, outage: error }
      if (signal.aborted) throw error
      const backoffMs = backoff.next()
      if (code === 'config-missing') {
        log.warn(code, `waiting for the network config: ${inOneLine(error)}`)
        await awaitChange(options, (end) => store.awaitNetworkConfig(end), backoffMs, signal)
      } else if (code === 'subnet-unassigned') {
        loseSubnet()
        log.warn(code, `waiting for a subnet: ${inOneLine(error)}`)
        await awaitChange(options, async (end) => store.awaitAssignment?.(end), backoffMs, signal)
      } else if (store.remote && isOutage(error) && error.retryable) {
        log.warn('store-awaited', `waiting for the store: ${inOneLine(error)}`)
        await delay(clock, outageDelayMs(store, backoffMs), signal)
      } else {
        throw error
      }
      if (signal.aborted) throw error
    }
  }
}

/** Returns the config to start with. @throws FlanneletteError `config-invalid` if the node refuses its own config too */
function chooseConfig(stored: StartConfig, persisted: PersistedLease | null, options: AgentOptions): StartConfig {
  const { rollout, allowsExtension = false } = options
  const refusal = refusalOf(stored, persisted?.config, allowsExtension)
  if (refusal === null) {
    const chosen = rollout?.choose(stored.rawConfig, persisted) ?? stored.rawConfig
    return persisted === null || chosen === stored.rawConfig ? stored : decodePersisted(persisted)
  }
  const own = persisted && orNull(() => decodePersisted(persisted))
  if (own === null || refusalOf(own, undefined, allowsExtension) !== null) throw refusal
  rollout?.dispatch({ type: 'config-invalid' })
  return own
}

/** Resolves after `longestMs`, or soon after `wait` of the store. */
async function awaitChange(
  { clock }: AgentOptions,
  wait: (end: AbortSignal) => Promise<void>,
  longestMs: number,
  signal: AbortSignal,
): Promise<void> {
  const done = new AbortController()
  const end = AbortSignal.any([signal, done.signal])
  const reported = wait(end).then(() => delay(clock, SETTLE_MS, end))
  await Promise.race([delay(clock, longestMs, end), reported])
  done.abort()
}

/** Reads the leases only for a config without `Backend`. @throws FlanneletteError `config-invalid`, and of the store */
export async function decodeWithLeases(
  rawConfig: string,
  persisted: PersistedLease | null,
  assignment: Assignment | null,
  options: BackendSearch,
): Promise<StartConfig> {
  if (!lacksBackend(rawConfig)) return decodeStartConfig(rawConfig)
  const implied = await findBackend(persisted, assignment, options)
  if (BACKENDS[implied].nextHop !== 'key') return decodeStartConfig(rawConfig, implied)
  // The peers have refused to give up encryption. This node joins them, and needs a config that says so to refuse as well.
  return decodeStartConfig(endEncryptionOf(rawConfig) > 0 ? rawConfig : withExplicitBackend(rawConfig, implied))
}

/** @param implied the backend for a config without `Backend` @throws FlanneletteError `config-invalid` */
export function decodeStartConfig(rawConfig: string, implied: BackendType = DEFAULT_BACKEND): StartConfig {
  const config = withImpliedBackend(parseNetworkConfig(rawConfig), implied)
  return { rawConfig, config, backend: decodeBackend(config), assignment: null, outage: null }
}

/** Returns the config of an earlier run; `null` if it cannot be decoded, or the node cannot start from its lease. */
export function persistedConfig(persisted: PersistedLease): StartConfig | null {
  return persisted.isLost ? null : orNull(() => decodePersisted(persisted))
}

function decodePersisted({ config, lease }: PersistedLease): StartConfig {
  return decodeStartConfig(config, backendKeptBy(lease))
}

/** Whether the store does not answer, or refuses every call: a node continues with what it has persisted. */
export function isOutage(error: unknown): error is FlanneletteError & { code: 'store-unreadable' | 'store-refused' } {
  return error instanceof FlanneletteError && ['store-unreadable', 'store-refused'].includes(error.code)
}
