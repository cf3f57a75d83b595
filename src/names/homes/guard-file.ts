// Records the containers whose bare names are guarded. Their rules outlast the service, so the file does too, until a boot.
import { existsSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { holdsAlready, writeFileAtomically } from '../../base/atomic-file.ts'
import { orNull } from '../../base/or-null.ts'
import { inNamespace } from '../../host/command.ts'
import { replaceTable } from '../../host/firewall/nftables.ts'
import type { FirewallCommand } from '../../host/firewall/rules.ts'
import type { Guard } from './bare-names.ts'

export const GUARD_TABLE = 'flannelette-bare-names'
const GUARD_FILE = '/run/flannelette-bare-names.json'

export interface GuardRecord extends Guard {
  readonly pid: number
  /** Tells the process from a later one with its number. */
  readonly namespace: string
  readonly address: string
}

export const namespacePath = (pid: number): string => `/proc/${pid}/ns/net`

/** Returns `null` for a process that has ended. */
export function namespaceOf(pid: number): string | null {
  return orNull(() => readlinkSync(namespacePath(pid)))
}

/** Leaves out the containers that have ended. */
export function readGuards(): GuardRecord[] {
  const isRunning = ({ pid, namespace }: GuardRecord) => namespaceOf(pid) === namespace
  return orNull(() => JSON.parse(readFileSync(GUARD_FILE, 'utf8')).filter(isRunning)) ?? []
}

/** Without the file, the next service only doubts more addresses than it needs to. */
export function writeGuards(records: readonly GuardRecord[]): void {
  const text = JSON.stringify(records)
  if (records.length === 0) rmSync(GUARD_FILE, { force: true })
  else if (!holdsAlready(GUARD_FILE, text)) {
    orNull(() => writeFileAtomically(GUARD_FILE, text, { mode: 0o600, durable: false }))
  }
}

/** Returns the commands that give the bare names back to the engine. */
export function bareNameRemovals(): FirewallCommand[] {
  if (!existsSync(GUARD_FILE)) return []
  const removals = readGuards().map(({ pid }) => ({
    argv: inNamespace(namespacePath(pid), ['nft', '-f', '-']),
    input: replaceTable('inet', GUARD_TABLE, ''),
  }))
  return [...removals, { argv: ['rm', '-f', GUARD_FILE] }]
}
