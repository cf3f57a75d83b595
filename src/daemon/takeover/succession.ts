// How a supervised daemon follows one that runs. Its start is the operator's way to apply new settings, so it must not just
// inherit the old ones: settings that cannot be taken over cost a restart of the node, and unusable ones change nothing.
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { isSameConfig } from '../../config/config-changes.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { NO_ANNOTATED_ADDRESSES } from '../../model/lease/assignment.ts'
import { type LeaseStore, withDeadline } from '../../model/lease/lease-store.ts'
import type { StateDirectory } from '../../model/state/state-directory.ts'
import { type InheritedNode, RestartNeededError } from '../node/inherited-node.ts'
import { isOutage } from '../node/start-config.ts'
import type { SupervisorLink } from '../supervisor/link.ts'
import { Predecessor, type Successor } from './predecessor.ts'

export interface SuccessionOptions {
  readonly options: RunOptions
  readonly own: Successor
  readonly supervisor: SupervisorLink
  readonly store: LeaseStore
  readonly state: StateDirectory
  readonly clock: Clock
  readonly log: Log
  /** Rejects with the error that a start on this host would have with the network config. */
  readonly checkStart: (rawConfig: string) => Promise<unknown>
  /** Called just before the running daemon ends, with the network config that the node is to use from then on. */
  readonly beforeEnd: (rawConfig: string) => void
}

/**
 * Resolves with the daemon to take over from; with `null` if the node is to be started.
 * @throws RestartNeededError; FlanneletteError `takeover-failed`, and those of a start with unusable settings
 */
export async function findPredecessor(succession: SuccessionOptions): Promise<Predecessor | null> {
  const { options, own, supervisor } = succession
  if (supervisor.succession === 'restart') return stopPredecessor(succession).then(() => null)
  const predecessor = await Predecessor.connect(options, own)
  try {
    if (predecessor !== null) await refuseNewSettings(predecessor.offer.node, succession)
    return predecessor
  } catch (error) {
    predecessor?.decline(error)
    throw error
  }
}

/** Compares what a daemon reads from its store only at a start. In an outage a restart would keep the old settings, too. */
async function refuseNewSettings(running: InheritedNode, succession: SuccessionOptions): Promise<void> {
  const { store, state, clock } = succession
  try {
    if (running.store.isReachable || store.hasLocalConfig === true) {
      const rawConfig = await withDeadline(clock, store.readNetworkConfig(), store.name)
      decodeBackend(parseNetworkConfig(rawConfig))
      if (!isSameConfig(rawConfig, running.config)) throw new RestartNeededError('the network config has changed')
    }
    if (!running.store.isReachable || store.readAssignment === undefined) return
    const assignment = await withDeadline(clock, store.readAssignment(), store.name)
    const persisted = state.readLease()?.annotated ?? NO_ANNOTATED_ADDRESSES
    if (assignment === null || isDeepStrictEqual(assignment.addresses, persisted)) return
    throw new RestartNeededError('the addresses in the annotations of the Node have changed')
  } catch (error) {
    if (!isOutage(error)) throw error
  }
}

async function stopPredecessor(succession: SuccessionOptions): Promise<void> {
  const { options, own, store, clock, log, checkStart, beforeEnd } = succession
  const rawConfig = await withDeadline(clock, store.readNetworkConfig(), store.name)
  await checkStart(rawConfig)
  if (!(await Predecessor.stop(options, own, () => beforeEnd(rawConfig)))) return
  log.warn('predecessor-stopped', 'stopped the running daemon to apply the new settings; packets are lost for a moment')
}
