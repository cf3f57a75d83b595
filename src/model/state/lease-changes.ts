// Reads lease-changes.json, in which version 0.8.0 kept the differences from a large leases.json. A daemon of that version may
// still run, or may have been killed. The file names its base by a digest, so it is ignored once leases.json is replaced.
import { createHash } from 'node:crypto'
import { sortedLeases } from '../lease/diff.ts'
import type { Lease } from '../lease/lease.ts'

/** See docs/formats.md. */
const VERSION = 1

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

export interface LeaseChanges {
  readonly digest: string
  /** Indexes in the list of the base. */
  readonly removed: ReadonlySet<number>
  readonly added: readonly Lease[]
}

/** @throws Error for a text of another version or form */
export function parseLeaseChanges<Written>(text: string, fromWritten: (written: Written) => Lease): LeaseChanges {
  const file: { Version: number; Base: string; Removed: number[]; Added: Written[] } = JSON.parse(text)
  if (file.Version !== VERSION) throw new Error(`it does not have version ${VERSION}`)
  return { digest: file.Base, removed: new Set(file.Removed), added: file.Added.map(fromWritten) }
}

export function applyLeaseChanges(
  base: readonly Lease[],
  baseText: string,
  changes: LeaseChanges | null,
): readonly Lease[] {
  if (changes === null || changes.digest !== digestOf(baseText)) return base
  return sortedLeases([...base.filter((_, index) => !changes.removed.has(index)), ...changes.added])
}
