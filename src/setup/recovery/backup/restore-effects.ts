// What a restore of the snapshot takes back, as far as this host can know, and what the store keeps in spite of it.

import { statSync } from 'node:fs'
import { silentLog } from '../../../base/log.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { formatMinute, formatSpan, namedFew } from '../../../base/text.ts'
import { changeInWords, configChanges } from '../../../config/config-changes.ts'
import { encryptionLoss } from '../../../config/encryption.ts'
import { nameOf } from '../../../model/lease/lease.ts'
import { StateDirectory } from '../../../model/state/state-directory.ts'
import { parseStoreRecord } from '../../etcd/layout.ts'
import type { Backup } from './backup-format.ts'

export interface RestoreEffects {
  readonly warnings: readonly Remedy[]
  /** The raw config of this host's node, if that of the backup has less encryption. */
  readonly keptConfig: string | null
  /** The names of the backup's hosts whose leases this host's node has seen end. */
  readonly goneHosts: readonly string[]
}

export function backupAge({ createdAt }: Backup, nowMs: number): string {
  if (createdAt === null) return 'the age of the backup is unknown: versions before 0.5.0 did not record it'
  const createdMs = Date.parse(createdAt)
  const date = formatMinute(createdMs)
  if (createdMs > nowMs) return `the backup is from ${date}, which is ahead of the clock of this host`
  return `the backup is ${formatSpan(nowMs - createdMs)} old, from ${date}`
}

/**
 * @param stateDirectory that of this host's node; `null` if the host is not a node
 * @param knowsTrust true if the host has a copy of the trust, with the removals since the backup
 */
export function restoreEffects(backup: Backup, stateDirectory: string | null, knowsTrust: boolean): RestoreEffects {
  const nodeConfig = stateSince(backup, stateDirectory, 'lease.json')?.readLease()?.config ?? null
  const keepsConfig = nodeConfig !== null && encryptionLoss(nodeConfig, backup.networkConfig ?? '') !== null
  return {
    warnings: [
      ...configWarnings(backup.networkConfig ?? '', nodeConfig, keepsConfig),
      revertedCommands(backup, nodeConfig, knowsTrust),
    ],
    keptConfig: keepsConfig ? nodeConfig : null,
    goneHosts: goneHosts(backup, stateDirectory),
  }
}

/** Returns the state of the node, unless that file is older than the backup: the node may have missed changes. */
function stateSince({ createdAt }: Backup, stateDirectory: string | null, file: string): StateDirectory | null {
  if (stateDirectory === null) return null
  const writtenMs = statSync(`${stateDirectory}/${file}`, { throwIfNoEntry: false })?.mtimeMs ?? 0
  if (createdAt !== null && writtenMs < Date.parse(createdAt)) return null
  return new StateDirectory(stateDirectory, silentLog)
}

/** The lease of a host with a record never expires. */
function goneHosts(backup: Backup, stateDirectory: string | null): string[] {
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
function revertedCommands({ invitations, record }: Backup, nodeConfig: string | null, knowsTrust: boolean): string {
  const sentences = ['All tokens end, and a host that has joined since the backup must join again.']
  if (parseStoreRecord(record, 'the backup').shared !== undefined)
    sentences.push('So must each host that had the shared login of 0.11.0 at the backup, because that login ends too.')
  const commands = [
    ...(knowsTrust ? [] : ['remove-node', 'token --disable']),
    ...(nodeConfig === null ? ['network set'] : []),
  ]
  if (commands.length > 0)
    sentences.push(`Repeat any of these commands that you have run since the backup: ${commands.join(', ')}.`)
  const names = invitations.map(({ name }) => name)
  if (!knowsTrust && names.length > 0) sentences.push(`The backup has logins for ${namedFew(names)}.`)
  return sentences.join(' ')
}
