// What a restore of the snapshot takes back, as far as this host can know, and what the store keeps in spite of it.

import { statSync } from 'node:fs'
import { silentLog } from '../../../base/log.ts'
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { formatSpan, namedFew } from '../../../base/text.ts'
import { changeInWords, configChanges } from '../../../config/config-changes.ts'
import { encryptionLoss } from '../../../config/encryption.ts'
import { nameOf } from '../../../model/lease/lease.ts'
import { StateDirectory } from '../../../model/state/state-directory.ts'
import type { StoreRecord } from '../../etcd/layout.ts'
import type { Backup } from './backup-format.ts'

export interface RestoreEffects {
  readonly warnings: readonly Remedy[]
  /** The raw config of this host's node, if that of the backup has less encryption. */
  readonly keptConfig: string | null
  /** True if a host that is known to be removed gets its login back. */
  readonly readmitsHosts: boolean
}

export function backupAge({ createdAt }: Backup, nowMs: number): string {
  if (createdAt === null) return 'the age of the backup is unknown: versions before 0.5.0 did not record it'
  const createdMs = Date.parse(createdAt)
  const date = `${new Date(createdMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
  if (createdMs > nowMs) return `the backup is from ${date}, which is ahead of the clock of this host`
  return `the backup is ${formatSpan(nowMs - createdMs)} old, from ${date}`
}

/**
 * @param stateDirectory that of this host's node; `null` if the host is not a node
 * @param ofHost the record with the latest token; `null` if the host has lost it
 */
export function restoreEffects(
  backup: Backup,
  stateDirectory: string | null,
  ofHost: StoreRecord | null,
): RestoreEffects {
  const nodeConfig = stateSince(backup, stateDirectory, 'lease.json')?.readLease()?.config ?? null
  const keepsConfig = nodeConfig !== null && encryptionLoss(nodeConfig, backup.networkConfig ?? '') !== null
  const removed = removedHosts(backup, stateDirectory)
  return {
    warnings: [
      ...configWarnings(backup.networkConfig ?? '', nodeConfig, keepsConfig),
      ...removed.map((name) =>
        step(
          `${name} was removed after the backup, and gets its login back. Remove it again.`,
          sh`flannelette remove-node ${name}`,
        ),
      ),
      revertedCommands(backup, nodeConfig, ofHost),
    ],
    keptConfig: keepsConfig ? nodeConfig : null,
    readmitsHosts: removed.length > 0,
  }
}

/** Returns the state of the node, unless that file is older than the backup: the node may have missed changes. */
function stateSince({ createdAt }: Backup, stateDirectory: string | null, file: string): StateDirectory | null {
  if (stateDirectory === null) return null
  const writtenMs = statSync(`${stateDirectory}/${file}`, { throwIfNoEntry: false })?.mtimeMs ?? 0
  if (createdAt !== null && writtenMs < Date.parse(createdAt)) return null
  return new StateDirectory(stateDirectory, silentLog)
}

/** The lease of an invited host never expires, so only `remove-node` ends it. */
function removedHosts(backup: Backup, stateDirectory: string | null): string[] {
  const subnets = new Set(stateSince(backup, stateDirectory, 'leases.json')?.readLeases().map(nameOf))
  if (subnets.size === 0) return []
  return backup.invitations.filter(({ subnet }) => !subnets.has(subnet)).map(({ name }) => name)
}

function configWarnings(restored: string, nodeConfig: string | null, keepsConfig: boolean): string[] {
  if (nodeConfig === null) return []
  const changes = configChanges(nodeConfig, restored).map(changeInWords).join(', ')
  if (keepsConfig) {
    return [
      `the network keeps the config of this node, because the config in the backup would weaken its encryption (${changes})`,
    ]
  }
  return changes === '' ? [] : [`the network config is reverted (${changes})`]
}

/** Names the commands of which this host cannot know whether they were run since the backup. */
function revertedCommands({ invitations }: Backup, nodeConfig: string | null, ofHost: StoreRecord | null): string {
  const commands = ['invite', 'remove-node']
  if (nodeConfig === null) commands.push('network set')
  if (ofHost === null) commands.push('token --replace')
  // A backup without a date does not record that the token is disabled.
  if (!ofHost?.isTokenDisabled) commands.push('token --disable')
  const sentence = `Repeat any of these commands that you have run since the backup: ${commands.join(', ')}.`
  if (invitations.length === 0) return sentence
  return `${sentence} A removed host can log in again: the backup has invitations for ${namedFew(invitations.map(({ name }) => name))}.`
}
