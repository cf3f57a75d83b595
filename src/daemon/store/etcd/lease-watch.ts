// The watch over all leases, which survives outages of any length.
//
// Theory of operation. A listing yields a table at a revision, and a stream delivers the later changes. Consumers receive
// whole tables. Every stream begins with a listing: behind a new connection there may be a cluster that was restored from
// a backup, where the known revision stands for other keys. Every listing is reported, also one
// whose stream cannot be opened. A stream that gives no sign of life is compared with a listing, and replaced if they differ.
//
// The pause between streams grows while they fail, and grows further when a listing succeeds and its stream breaks at once.
//
// A restored etcd may have its previous ID and a higher revision, so no response would reveal the restore. The price of
// listing is that values which a key had only during an outage are not seen. etcd3's watcher is not used: it throws at
// progress responses, hides the revision of a compaction, skips events when it resumes, and keeps a frozen member in
// rotation.

import { Backoff } from '../../../base/backoff.ts'
import { type Clock, delay } from '../../../base/clock.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import type { LeaseNews } from '../../../model/lease/lease-store.ts'
import type { EtcdCalls } from './calls.ts'
import { type LeaseKeys, LeaseTable } from './lease-table.ts'
import type { StoreHistory } from './store-history.ts'
import { WatchSession, watchError } from './watch-session.ts'

const FIRST_BACKOFF_MS = 100
export const MAX_BACKOFF_MS = 5000
/** Longest pause, milliseconds, for streams that break within {@link STEADY_MS} of their listing. */
export const MAX_FLAP_BACKOFF_MS = 20_000
const STEADY_MS = 10_000

export interface LeaseWatchOptions {
  readonly calls: EtcdCalls
  readonly keys: LeaseKeys
  readonly clock: Clock
  /** Numbers in [0, 1). */
  readonly random: () => number
  /** Gets each snapshot. Default: none. */
  readonly history?: StoreHistory | undefined
}

export class LeaseWatch {
  readonly #options: LeaseWatchOptions
  readonly #table: LeaseTable
  /** Boot-clock time of the listing of the present attempt; `null` until it has succeeded. */
  #listedAtMs: number | null = null
  /** The reason in the latest news, if that was `disconnected`. */
  #reported: string | null = null
  /** Evidence of a restore that no snapshot has reported yet. */
  #restored: string | null = null
  /** True if a listing has changed the table since the last snapshot. */
  #isUnreported = false
  readonly #backoff: Backoff

  constructor(options: LeaseWatchOptions) {
    this.#options = options
    this.#table = new LeaseTable(options.keys)
    const { random } = options
    this.#backoff = new Backoff({ firstMs: FIRST_BACKOFF_MS, maxMs: MAX_BACKOFF_MS, jitter: 1 / 2, random })
  }

  /** See `LeaseStore.watch`. */
  async *run(signal: AbortSignal): AsyncGenerator<LeaseNews> {
    const { clock } = this.#options
    while (!signal.aborted) {
      const error = yield* this.#follow(new WatchSession(clock, signal))
      if (signal.aborted) return
      if (error !== null) yield* this.#outage(error)
      await delay(clock, this.#nextPauseMs(), signal)
    }
  }

  /** Lists, then follows one stream. Returns the error that ends either; `null` if the stream has missed a change. */
  async *#follow(session: WatchSession): AsyncGenerator<LeaseNews, FlanneletteError | null> {
    const { calls, keys, clock } = this.#options
    const isFirst = this.#table.revision === 0
    this.#listedAtMs = null
    try {
      await this.#list()
      this.#listedAtMs = clock.bootMs()
      // A start does not wait for the stream; an outage ends only when the stream works.
      if (isFirst) yield this.#snapshot()
      await session.open(calls, keys.range, this.#table.revision)
      if (!isFirst) yield this.#snapshot()
      yield* this.#changes(session)
      return null
    } catch (error) {
      return error instanceof FlanneletteError ? error : watchError(String(error))
    } finally {
      session.close()
    }
  }

  /** Reports the changes of an open stream. Ends after one that only a listing has shown. */
  async *#changes(session: WatchSession): AsyncGenerator<LeaseNews> {
    for (;;) {
      const messages = await session.next()
      const changes = messages.filter(({ events }) => events.length > 0)
      for (const message of changes) this.#table.apply(message)
      if (changes.length > 0) yield this.#snapshot()
      if (messages.length > 0) continue
      if (await this.#list()) return yield this.#snapshot()
      session.keepAlive()
    }
  }

  /** Returns whether the listing differs from the table before it. */
  async #list(): Promise<boolean> {
    // The table keeps the object of a key that was not written again.
    const entries = () => [...this.#table.leases, ...this.#table.unreadable]
    const before = new Set(entries())
    this.#restored = (await this.#table.list(this.#options.calls)) ?? this.#restored
    const after = entries()
    const differs = this.#restored !== null || after.length !== before.size || after.some((one) => !before.has(one))
    this.#isUnreported ||= differs
    return differs
  }

  *#outage(error: FlanneletteError): Generator<LeaseNews> {
    // The first reason is seldom the lasting one: a stream breaks, then logins are refused.
    if (this.#reported !== error.message) yield { type: 'disconnected', error }
    if (this.#isUnreported) yield { ...this.#snapshot(), outage: error }
    this.#reported = error.message
  }

  #snapshot(): Extract<LeaseNews, { type: 'snapshot' }> {
    const { revision, leases, unreadable } = this.#table
    const restored = this.#restored
    this.#options.history?.observe(this.#table.historyPoint, restored !== null)
    this.#reported = null
    this.#restored = null
    this.#isUnreported = false
    return { type: 'snapshot', revision, leases, unreadable, ...(restored === null ? {} : { restored }) }
  }

  /** Returns the milliseconds to wait after a failure. */
  #nextPauseMs(): number {
    if (this.#listedAtMs === null) return this.#backoff.next()
    if (this.#options.clock.bootMs() - this.#listedAtMs >= STEADY_MS) this.#backoff.reset()
    return this.#backoff.next(MAX_FLAP_BACKOFF_MS)
  }
}
