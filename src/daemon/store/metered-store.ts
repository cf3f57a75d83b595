// A decorator of a lease store that counts successes and failures of each operation, and records the time of the last
// answer, for metrics. A decorator, because seven places of start, renewal and watch call the store: each of them, or
// each store, would have to count otherwise.
import type { Clock } from '../../base/clock.ts'
import type { Assignment } from '../../model/lease/assignment.ts'
import type { ConfigOutcome } from '../../model/lease/config-outcome.ts'
import type { Holder } from '../../model/lease/holder.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { AcquireRequest, HolderState, LeaseNews, LeaseStore } from '../../model/lease/lease-store.ts'

export const STORE_OPERATIONS = ['config', 'acquire', 'renew', 'release', 'read', 'watch', 'publish-ready'] as const
export type StoreOperation = (typeof STORE_OPERATIONS)[number]

export interface OperationCount {
  readonly operation: StoreOperation
  readonly ok: number
  readonly failed: number
}

export class MeteredStore implements LeaseStore {
  readonly name: string
  readonly locations: readonly string[]
  readonly client: string | null
  readonly longestRetryMs: number | undefined
  readonly remote: boolean
  readonly assignsSubnets: boolean
  readonly replacesFlannel: boolean
  readonly hasLocalConfig: boolean | undefined
  readonly publishUnavailable: LeaseStore['publishUnavailable']
  readonly #store: LeaseStore
  readonly #clock: Clock
  readonly #counts = new Map(STORE_OPERATIONS.map((operation) => [operation, { ok: 0, failed: 0 }]))
  #lastSuccessWallMs: number | null = null

  constructor(store: LeaseStore, clock: Clock) {
    this.name = store.name
    this.locations = store.locations
    this.client = store.client
    this.longestRetryMs = store.longestRetryMs
    this.remote = store.remote
    this.assignsSubnets = store.assignsSubnets
    this.replacesFlannel = store.replacesFlannel
    this.hasLocalConfig = store.hasLocalConfig
    this.publishUnavailable = store.publishUnavailable?.bind(store)
    this.#store = store
    this.#clock = clock
  }

  /**
   * Counts of every operation, including those not called yet. For a watch, each snapshot and each loss of contact
   * counts.
   */
  get operations(): readonly OperationCount[] {
    return [...this.#counts].map(([operation, count]) => ({ operation, ...count }))
  }

  get host(): LeaseStore['host'] {
    return this.#store.host
  }

  get hasGoneBack(): boolean | undefined {
    return this.#store.hasGoneBack
  }

  get keepsKey(): boolean | undefined {
    return this.#store.keepsKey
  }

  get learnedEndpoint(): string | undefined {
    return this.#store.learnedEndpoint
  }

  get hostNames(): LeaseStore['hostNames'] {
    return this.#store.hostNames
  }

  /** Wall clock, milliseconds; `null` before the first. */
  get lastSuccessWallMs(): number | null {
    return this.#lastSuccessWallMs
  }

  readNetworkConfig(): Promise<string> {
    return this.#count('config', this.#store.readNetworkConfig())
  }

  /** Not counted: a wait is not a request that could fail. */
  awaitNetworkConfig(signal: AbortSignal): Promise<void> {
    return this.#store.awaitNetworkConfig(signal)
  }

  async readAssignment(): Promise<Assignment | null> {
    return this.#store.readAssignment === undefined ? null : this.#count('read', this.#store.readAssignment())
  }

  async awaitAssignment(signal: AbortSignal): Promise<void> {
    await this.#store.awaitAssignment?.(signal)
  }

  async readReservation(): Promise<Lease | null> {
    return (await this.#store.readReservation?.()) ?? null
  }

  async readHolder(lease: Lease): Promise<Holder | null> {
    return (await this.#store.readHolder?.(lease)) ?? null
  }

  async askHolder(lease: Lease, signal: AbortSignal): Promise<HolderState> {
    return (await this.#store.askHolder?.(lease, signal)) ?? 'unknown'
  }

  acquire(request: AcquireRequest): Promise<Lease> {
    return this.#count('acquire', this.#store.acquire(request))
  }

  renew(lease: Lease): Promise<Lease> {
    return this.#count('renew', this.#store.renew(lease))
  }

  release(lease: Lease): Promise<void> {
    return this.#count('release', this.#store.release(lease))
  }

  read(own: Lease): Promise<Lease | null> {
    return this.#count('read', this.#store.read(own))
  }

  async *watch(signal: AbortSignal, own?: Lease): AsyncIterable<LeaseNews> {
    for await (const news of this.#store.watch(signal, own)) {
      this.#note('watch', news.type === 'snapshot' && news.outage === undefined)
      yield news
    }
  }

  publishOutcome(outcome: ConfigOutcome): void {
    this.#store.publishOutcome?.(outcome)
  }

  publishReady(): Promise<void> {
    return this.#count('publish-ready', this.#store.publishReady())
  }

  close(): Promise<void> {
    return this.#store.close()
  }

  async #count<T>(operation: StoreOperation, call: Promise<T>): Promise<T> {
    try {
      const result = await call
      this.#note(operation, true)
      return result
    } catch (error) {
      this.#note(operation, false)
      throw error
    }
  }

  #note(operation: StoreOperation, worked: boolean): void {
    this.#counts.get(operation)![worked ? 'ok' : 'failed'] += 1
    if (worked) this.#lastSuccessWallMs = this.#clock.wallMs()
  }
}
