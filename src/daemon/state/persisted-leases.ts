// The last leases of all nodes in the state directory, written after changes instead of with each: with ten thousand
// leases a write takes longer than the change. The first set of a run is on disk before the node is ready; of later sets
// the latest follows within REST_MS, or after a WriteDelay if it is large. A process that is killed in between leaves a set
// that was in force shortly before, as if it had been killed then (docs/design/stores.md#outages).
import type { Clock } from '../../base/clock.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { type Lease, sameSubnet } from '../../model/lease/lease.ts'
import type { StateDirectory } from '../../model/state/state-directory.ts'
import { MAX_USUAL_PEERS, WriteDelay } from './write-delay.ts'

/** Milliseconds from one write to the next. */
export const REST_MS = 1000
/** Time for which a large set waits for further changes, milliseconds. */
const LARGE_DELAY_MS = 7000

type LeaseStorage = Pick<StateDirectory, 'writeLeases'>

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
  readonly #delay = new WriteDelay(LARGE_DELAY_MS)
  #isFirst = true
  #isFlushing = false

  constructor(storage: LeaseStorage, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
    const check = () => this.#writeIfDue()
    this.#loop = new Reconciler({ clock, check, intervalMs: Number.POSITIVE_INFINITY, restMs: REST_MS })
  }

  /** Resolves when the first set is written; later sets are written in the background. */
  async offer(leases: readonly Lease[]): Promise<void> {
    this.#unwritten = leases
    this.#delay.noteChange(this.#clock.bootMs())
    if (!this.#isFirst) return this.#loop.kick()
    this.#isFirst = false
    await this.flush()
  }

  /** Writes what is not written yet. */
  flush(): Promise<void> {
    this.#isFlushing = true
    return this.#loop.run()
  }

  /** Writes what is not written yet; nothing is written after that. */
  async close(): Promise<void> {
    await this.#loop.stop()
    await this.#write()
  }

  async #writeIfDue(): Promise<CheckResult> {
    const isLarge = this.#unwritten !== null && this.#unwritten.length > MAX_USUAL_PEERS
    const waitMs = this.#delay.dueMs - this.#clock.bootMs()
    if (isLarge && waitMs > 0 && !this.#isFlushing) return { retryInMs: waitMs }
    await this.#write()
    return 'in-sync'
  }

  async #write(): Promise<void> {
    const leases = this.#unwritten
    this.#unwritten = null
    this.#isFlushing = false
    this.#delay.noteWrite()
    if (leases !== null) await this.#storage.writeLeases(leases)
  }
}
