// The last leases of all nodes in the state directory, written after changes instead of with each: with ten thousand
// leases a write takes longer than the change. The first set of a run is on disk before the node is ready; of later sets
// the latest follows within REST_MS and the time of the write. A process that is killed in between leaves a set that was
// in force a moment before, as if it had been killed then (docs/design/stores.md#outages).
// Of a large set only the changes are written at first. Other programs know only leases.json, so the whole set follows
// later, and at once while that file has a reader.
import type { Clock } from '../../base/clock.ts'
import { READER_MS, ReadWatch } from '../../base/read-watch.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { type Lease, sameSubnet } from '../lease/lease.ts'
import { MAX_REWRITTEN_LEASES, type StateDirectory } from './state-directory.ts'

/** Milliseconds from one write to the next. */
export const REST_MS = 1000
/** Longest time for which changes stay outside leases.json, milliseconds. */
export const MERGE_MS = 600_000

type LeaseStorage = Pick<StateDirectory, 'leasesPath' | 'writeLeases' | 'writeLeaseChanges'>

/**
 * Returns the persisted leases, with `own` in place of the entry for its subnet. They are written when peers change, so that
 * entry may have an earlier address of this node, and would look like a rival.
 */
export function readPersistedLeases(state: StateDirectory, own: Lease): readonly Lease[] {
  const isOwn = (lease: Lease) => sameSubnet(lease, own) && lease.nodeName === own.nodeName
  return state.readLeases().map((lease) => (isOwn(lease) ? own : lease))
}

export class PersistedLeases {
  readonly #storage: LeaseStorage
  readonly #loop: Reconciler
  readonly #clock: Clock
  /** The latest set, unless leases.json has it. */
  #unwritten: readonly Lease[] | null = null
  /** The set that was last saved as changes. */
  #savedAsChanges: readonly Lease[] | null = null
  #isFirst = true
  /** Only a large set needs it, and each takes one of the few inotify instances of the user. */
  #reads: ReadWatch | null = null
  #lastReadMs = Number.NEGATIVE_INFINITY
  /** When the whole set must be written; `null` without changes. */
  #mergeAtMs: number | null = null

  constructor(storage: LeaseStorage, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
    const check = () => this.#write()
    this.#loop = new Reconciler({ clock, check, intervalMs: Number.POSITIVE_INFINITY, restMs: REST_MS })
  }

  /** Resolves when the first set is written; later sets are written in the background. */
  async offer(leases: readonly Lease[]): Promise<void> {
    this.#unwritten = leases
    if (!this.#isFirst) return this.#loop.kick()
    this.#isFirst = false
    await this.#loop.run()
  }

  /** Writes what is not written yet. */
  flush(): Promise<void> {
    this.#mergeAtMs = Number.NEGATIVE_INFINITY
    return this.#loop.run()
  }

  /** Writes what is not written yet; nothing is written after that. */
  async close(): Promise<void> {
    await this.#loop.stop()
    await this.#writeAll()
    this.#reads?.close()
  }

  async #write(): Promise<CheckResult> {
    const leases = this.#unwritten
    this.#mergeAtMs ??= this.#clock.bootMs() + MERGE_MS
    const mayWait = this.#clock.bootMs() < this.#mergeAtMs && !this.#hasReader()
    if (leases !== null && mayWait && (await this.#saveChanges(leases))) return { retryInMs: REST_MS }
    await this.#writeAll()
    return 'in-sync'
  }

  async #saveChanges(leases: readonly Lease[]): Promise<boolean> {
    if (leases === this.#savedAsChanges) return true
    const isWritten = await this.#storage.writeLeaseChanges(leases)
    if (isWritten) this.#savedAsChanges = leases
    return isWritten
  }

  #hasReader(): boolean {
    if (this.#reads === null) return false
    if (this.#reads.wasRead()) {
      this.#lastReadMs = this.#clock.bootMs()
      this.#reads.reset()
    }
    return this.#clock.bootMs() < this.#lastReadMs + READER_MS
  }

  async #writeAll(): Promise<void> {
    const leases = this.#unwritten
    this.#unwritten = null
    this.#mergeAtMs = null
    this.#savedAsChanges = null
    if (leases === null) return
    await this.#storage.writeLeases(leases)
    if (this.#reads === null && leases.length > MAX_REWRITTEN_LEASES) {
      this.#reads = new ReadWatch(this.#storage.leasesPath)
      this.#reads.reset()
    }
  }
}
