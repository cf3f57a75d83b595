// Watches a store that can be read as a whole at any time, such as a directory: read, report changes, wait for a hint
// or for the next regular read. Level-triggered, so a missed or merged hint delays a change but never loses it.
import { type Clock, delay } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { LeaseNews } from '../../model/lease/lease-store.ts'

export interface PolledSource {
  readonly clock: Clock
  /** Calls `wake` on every hint of a change until the returned function is called. Called before each read. */
  subscribe(wake: () => void): () => void
  /** Milliseconds until the next read without a hint: bounds how late an expiry or a lost hint is noticed. */
  nextReadMs(): number
}

/** Returns all live leases. @throws FlanneletteError `store-unreadable` */
type ReadSnapshot = () => Omit<Extract<LeaseNews, { type: 'snapshot' }>, 'type'>

/** See `LeaseStore.awaitNetworkConfig`. */
export async function awaitConfig(source: PolledSource, exists: () => boolean, signal: AbortSignal): Promise<void> {
  for await (const _ of reads(source, signal)) if (exists()) return
}

/** See `LeaseStore.watch`. */
export async function* watchSnapshots(source: PolledSource, snapshot: ReadSnapshot, signal: AbortSignal) {
  let last = ''
  for await (const _ of reads(source, signal)) {
    const news = read(snapshot)
    const seen = fingerprint(news)
    if (seen === last) continue
    last = seen
    yield news
  }
}

/** Yields when the store is to be read: at once, after each hint, and after `nextReadMs`, until `signal` aborts. */
async function* reads(source: PolledSource, signal: AbortSignal): AsyncGenerator<void> {
  let hint = new AbortController()
  const wake = () => hint.abort()
  let unsubscribe = () => {}
  signal.addEventListener('abort', wake)
  try {
    while (!signal.aborted) {
      // Armed before the read: a change during or after it ends the wait below.
      hint = new AbortController()
      unsubscribe()
      unsubscribe = source.subscribe(wake)
      yield
      if (!signal.aborted) await delay(source.clock, source.nextReadMs(), hint.signal)
    }
  } finally {
    unsubscribe()
    signal.removeEventListener('abort', wake)
  }
}

function read(snapshot: ReadSnapshot): LeaseNews {
  try {
    return { type: 'snapshot', ...snapshot() }
  } catch (error) {
    if (error instanceof FlanneletteError) return { type: 'disconnected', error }
    throw error
  }
}

/** A renewal changes the revision. The expiry alone may move when a clock is set, which is not reported. */
function fingerprint(news: LeaseNews): string {
  if (news.type === 'disconnected') return news.error.message
  return JSON.stringify(news, (name, value: unknown) => {
    if (name === 'expiresAtMs') return value === null
    return typeof value === 'bigint' ? `${value}` : value
  })
}
