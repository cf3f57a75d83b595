// A lease store inside the process: for tests and simulations. Several stores opened on one `MemoryLeases` are several
// nodes; the whole can be made unreadable.
import { type Clock, LONGEST_TIMER_MS } from '../../../src/base/clock.ts'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { awaitConfig, type PolledSource, watchSnapshots } from '../../../src/daemon/store/polling.ts'
import { Allocations } from '../../../src/model/lease/allocations.ts'
import { leaseFor } from '../../../src/model/lease/diff.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../src/model/lease/lease-store.ts'

/** The data that several stores share. */
export class MemoryLeases implements PolledSource {
  readonly clock: Clock
  #config: string | null
  #leases: readonly Lease[] = []
  /** Wall clock minus boot clock when `#leases` was read last: lifetimes run on the boot clock. */
  #wallOffsetMs: number
  #revision = 0
  #outage: string | null = null
  readonly #watchers = new Set<() => void>()

  constructor(clock: Clock, config: string | null) {
    this.clock = clock
    this.#config = config
    this.#wallOffsetMs = clock.wallMs() - clock.bootMs()
  }

  /** Raw network config, `null` for none. */
  get config(): string | null {
    return this.#config
  }

  set config(config: string | null) {
    this.#config = config
    this.#wake()
  }

  /** From now on every call fails with this reason; `null` ends the outage. */
  setOutage(why: string | null): void {
    this.#outage = why
    this.#wake()
  }

  /** Writes or deletes without a lease manager, as an operator would. */
  edit(change: (leases: readonly Lease[]) => readonly Lease[]): void {
    this.#leases = change(this.#leases)
    this.#revision = Math.max(this.#revision + 1, ...this.#leases.map((lease) => lease.revision))
    this.#wake()
  }

  /** One node's store. It is a plain object, so that a test can replace a member: `{ ...store, renew }`. */
  open(random = () => 0, note: (sentence: string) => void = () => {}): LeaseStore {
    const snapshot = () => ({ revision: this.allocations().revision, leases: this.leases(), unreadable: [] })
    return {
      name: 'memory',
      locations: ['memory'],
      client: null,
      remote: false,
      assignsSubnets: false,
      replacesFlannel: false,
      readNetworkConfig: async () => this.#readConfig(),
      awaitNetworkConfig: (signal) => awaitConfig(this, () => this.#config !== null, signal),
      acquire: (request) => this.#change((allocations) => allocations.acquire(request, random, note)),
      renew: (lease) => this.#change((allocations) => allocations.renew(lease)),
      release: (lease) => this.#change((allocations) => allocations.release(lease)),
      read: async (own) => leaseFor(this.leases(), own),
      watch: (signal) => watchSnapshots(this, snapshot, signal),
      publishReady: async () => {},
      close: async () => {},
    }
  }

  /** Live leases in address order. */
  leases(): Lease[] {
    return this.allocations().leases()
  }

  /** @throws FlanneletteError `store-unreadable` during an outage */
  allocations(): Allocations {
    this.#requireReadable()
    this.#followWallClock()
    return new Allocations(this.#leases, this.#revision, this.clock.wallMs())
  }

  async #change<T>(operation: (allocations: Allocations) => T): Promise<T> {
    const allocations = this.allocations()
    const result = operation(allocations)
    if (allocations.changes.length === 0) return result
    this.#leases = allocations.leases()
    this.#revision = allocations.revision
    this.#wake()
    return result
  }

  #readConfig(): string {
    this.#requireReadable()
    if (this.#config !== null) return this.#config
    throw new FlanneletteError('config-missing', 'the memory store holds no network config', {
      remedy: 'set one',
      retryable: true,
    })
  }

  #requireReadable(): void {
    if (this.#outage === null) return
    const remedy = 'end the outage'
    throw new FlanneletteError('store-unreadable', `memory store: ${this.#outage}`, { remedy, retryable: true })
  }

  subscribe(wake: () => void): () => void {
    this.#watchers.add(wake)
    return () => this.#watchers.delete(wake)
  }

  /** Returns the time until the next expiry; every other change wakes the watchers. */
  nextReadMs(): number {
    const lifetimes = this.#leases.map((lease) => (lease.expiresAtMs ?? Number.POSITIVE_INFINITY) - this.clock.wallMs())
    return Math.min(LONGEST_TIMER_MS, ...lifetimes.filter((ms) => ms > 0))
  }

  /** A step of the wall clock moves the expiries along: it must not end a lease. */
  #followWallClock(): void {
    const offset = this.clock.wallMs() - this.clock.bootMs()
    const step = offset - this.#wallOffsetMs
    if (step === 0) return
    this.#wallOffsetMs = offset
    this.#leases = this.#leases.map((lease) => {
      return lease.expiresAtMs === null ? lease : { ...lease, expiresAtMs: lease.expiresAtMs + step }
    })
  }

  #wake(): void {
    for (const wake of this.#watchers) wake()
  }
}
