// Entries of the store that are not leases, in the status: their number and the first few. Any client of the store may have
// written them, in any number.
import { sanitize } from '../../base/text.ts'
import type { UnreadableEntry } from '../lease/lease-store.ts'
import { type Condition, condition } from './conditions.ts'

export interface UnreadableLeases {
  readonly count: number
  /** The first {@link EXAMPLES}, without control characters and truncated. */
  readonly examples: readonly {
    /** Key in etcd, or path of a file. */
    readonly key: string
    readonly why: string
  }[]
}

export const EXAMPLES = 5
/** Most characters of each name in the status. */
const MAX_OF_KEY = 200
const MAX_OF_WHY = 120

export function unreadableLeases(entries: readonly UnreadableEntry[]): UnreadableLeases {
  const examples = entries.slice(0, EXAMPLES).map(({ name, why }) => {
    return { key: sanitize(name, MAX_OF_KEY), why: sanitize(why, MAX_OF_WHY) }
  })
  return { count: entries.length, examples }
}

/** `null` if all entries can be read. */
export function unreadableCondition({ count, examples }: UnreadableLeases): Condition | null {
  const [first] = examples
  return first === undefined ? null : condition('leases-unreadable', first.key, { count, cause: first.why })
}
