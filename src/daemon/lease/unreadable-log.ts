// Logs the entries of a store that are not leases. Any client of the store may write them, in any number and at any rate:
// one line has their count and a few examples, and further entries wait for the next line.
import type { Clock } from '../../base/clock.ts'
import { type Log, REPEAT_WINDOW_MS } from '../../base/log.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { pluralize, sanitize } from '../../base/text.ts'
import type { UnreadableEntry } from '../../model/lease/lease-store.ts'

const EXAMPLES_IN_A_LINE = 3
/** Most characters of a name, and of a reason. */
const MAX_CHARACTERS = 160

export class UnreadableLog {
  readonly #log: Log
  readonly #loop: Reconciler
  #entries: readonly UnreadableEntry[] = []
  /** Reasons by name at the last check. */
  #logged: ReadonlyMap<string, string> = new Map()

  constructor(log: Log, clock: Clock) {
    this.#log = log
    const check = async () => this.#logNewEntries()
    this.#loop = new Reconciler({ clock, check, intervalMs: Number.POSITIVE_INFINITY, restMs: REPEAT_WINDOW_MS })
  }

  get entries(): readonly UnreadableEntry[] {
    return this.#entries
  }

  /** Takes all unreadable entries of a snapshot. */
  replace(entries: readonly UnreadableEntry[]): void {
    this.#entries = entries
    if (entries.length > 0 || this.#logged.size > 0) this.#loop.kick()
  }

  stop(): void {
    void this.#loop.stop()
  }

  #logNewEntries(): CheckResult {
    const count = this.#entries.length
    const examples = this.#entries
      .filter(({ name, why }) => this.#logged.get(name) !== why)
      .slice(0, EXAMPLES_IN_A_LINE)
      .map(({ name, why }) => `${sanitize(name, MAX_CHARACTERS)} (${sanitize(why, MAX_CHARACTERS)})`)
    this.#logged = new Map(this.#entries.map(({ name, why }) => [name, why]))
    if (examples.length === 0) return 'in-sync'
    const which = `${examples.length < count ? ', such as' : ':'} ${examples.join(', ')}`
    this.#log.warn('lease-unreadable', `cannot read ${pluralize(count, 'lease')} in the store${which}`, { count })
    return 'in-sync'
  }
}
