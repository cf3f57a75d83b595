// The watch over all leases, which survives outages of any length.
//
// Theory of operation. A listing yields a table at a revision; a stream from the next revision on delivers the changes.
// When a stream fails, the next one starts at the revision of the table, so no change is missed and nothing is listed
// again. Everything is listed again only if the server has compacted that revision meanwhile. Consumers receive whole
// tables.
//
// The pause between streams grows while they fail, and grows further when they are opened and break at once. A progress
// message means that there are no changes up to its revision, but servers before 3.4.25 and 3.5.8 may send it while
// events are still pending: it is trusted only when the next progress message has arrived.
import { type Clock, delay } from '../../base/clock.ts'
import type { LeaseNews } from '../../lease/lease-store.ts'
import { CompactedError, type EtcdCalls, type WatchMessage } from './calls.ts'
import { type LeaseKeys, LeaseTable } from './lease-table.ts'
import { WatchSession } from './watch-session.ts'

export const FIRST_BACKOFF_MS = 100
export const LONGEST_BACKOFF_MS = 5000
/** Longest pause, milliseconds, for streams that are opened and break within {@link STEADY_MS}. */
export const LONGEST_FLAP_BACKOFF_MS = 20_000
const STEADY_MS = 10_000

export interface LeaseWatchOptions {
  readonly calls: EtcdCalls
  readonly keys: LeaseKeys
  readonly clock: Clock
  /** Numbers in [0, 1). */
  readonly random: () => number
  /** Name of the store in messages. */
  readonly name: string
}

export class LeaseWatch {
  readonly #options: LeaseWatchOptions
  readonly #table: LeaseTable
  #listed = false
  #listedAtMs = Number.NEGATIVE_INFINITY
  #connected = false
  /** The reason in the latest news, if that was `disconnected`. */
  #reported: string | null = null
  #progressRevision = 0
  #backoffMs = FIRST_BACKOFF_MS

  constructor(options: LeaseWatchOptions) {
    this.#options = options
    this.#table = new LeaseTable(options.keys)
  }

  /** See `LeaseStore.watch`. */
  async *run(signal: AbortSignal): AsyncGenerator<LeaseNews> {
    const { clock, name } = this.#options
    while (!signal.aborted) {
      const session = new WatchSession(clock, name, signal)
      let failure: unknown
      try {
        yield* this.#follow(session)
      } catch (error) {
        failure = error
      } finally {
        session.close()
      }
      if (signal.aborted) return
      const pauseMs = this.#afterFailure(failure, session)
      const why = failure instanceof Error ? failure.message : String(failure)
      // The first reason is seldom the lasting one: a stream breaks, then logins are refused.
      const isNews = this.#reported !== why && !(failure instanceof CompactedError)
      if (this.#connected || isNews) yield this.#disconnected(why)
      if (pauseMs > 0) await delay(clock, pauseMs, signal)
    }
  }

  /** Lists if necessary, then follows one stream until it fails. */
  async *#follow(session: WatchSession): AsyncGenerator<LeaseNews> {
    const { calls, keys } = this.#options
    if (!this.#listed) {
      await this.#table.list(calls)
      this.#listed = true
      this.#listedAtMs = this.#options.clock.bootMs()
      yield this.#snapshot()
    }
    this.#progressRevision = 0
    await session.open(calls, keys.range, this.#table.revision + 1)
    for (;;) {
      const changed = this.#take(await session.next())
      // Reports to the consumer that the store is reachable again, even if no lease has changed.
      if (changed || !this.#connected) yield this.#snapshot()
    }
  }

  #take(messages: readonly WatchMessage[]): boolean {
    let changed = false
    for (const message of messages) {
      if (this.#table.apply(message)) changed = true
      if (message.events.length > 0) continue
      this.#table.reach(this.#progressRevision)
      this.#progressRevision = message.revision
    }
    return changed
  }

  #snapshot(): LeaseNews {
    this.#connected = true
    this.#reported = null
    const { revision, leases, unreadable } = this.#table
    return { type: 'snapshot', revision, leases, unreadable }
  }

  #disconnected(why: string): LeaseNews {
    this.#connected = false
    this.#reported = why
    return { type: 'disconnected', why }
  }

  /** Returns the milliseconds to wait before the next stream. */
  #afterFailure(failure: unknown, session: WatchSession): number {
    if (session.ageMs >= STEADY_MS) this.#backoffMs = FIRST_BACKOFF_MS
    if (failure instanceof CompactedError && this.#listed) {
      this.#listed = false
      // No pause, unless listings are compacted repeatedly.
      if (this.#options.clock.bootMs() - this.#listedAtMs >= STEADY_MS) return 0
    }
    const flapping = this.#connected && session.ageMs < STEADY_MS
    const longest = flapping ? LONGEST_FLAP_BACKOFF_MS : LONGEST_BACKOFF_MS
    const pauseMs = Math.min(this.#backoffMs, longest)
    this.#backoffMs = Math.min(2 * this.#backoffMs, longest)
    return pauseMs * (1 - this.#options.random() / 2)
  }
}
