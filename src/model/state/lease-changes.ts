// The format of lease-changes.json: how the leases differ from a large leases.json, which is too long to write for each change.
// The file names its base by a digest, so it is ignored once any version of flannelette has replaced that.
import { createHash } from 'node:crypto'
import { sortedLeases } from '../lease/diff.ts'
import type { Lease } from '../lease/lease.ts'

/** See docs/formats.md. */
const VERSION = 1
/** Beyond this number, all leases are written again. A lease takes about 250 bytes. */
const MAX_CHANGES = 250

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

/** The content of leases.json. */
export class LeaseBase {
  readonly #digest: string
  readonly #indexes: ReadonlyMap<Lease, number>

  constructor(leases: readonly Lease[], text: string) {
    this.#digest = digestOf(text)
    this.#indexes = new Map(leases.map((lease, index) => [lease, index]))
  }

  /** Returns the text of the file; `null` for too many changes. A store keeps the object of a lease until it changes. */
  formatChanges(leases: readonly Lease[], toWritten: (lease: Lease) => unknown): string | null {
    const isKept = new Uint8Array(this.#indexes.size)
    const added: Lease[] = []
    for (const lease of leases) {
      const index = this.#indexes.get(lease)
      if (index === undefined) added.push(lease)
      else isKept[index] = 1
    }
    const removed: number[] = []
    for (let at = isKept.indexOf(0); at >= 0; at = isKept.indexOf(0, at + 1)) removed.push(at)
    if (added.length + removed.length > MAX_CHANGES) return null
    return `${JSON.stringify({ Version: VERSION, Base: this.#digest, Removed: removed, Added: added.map(toWritten) })}\n`
  }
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
