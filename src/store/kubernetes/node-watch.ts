// Follows Nodes through outages of any length, with one request at a time.
//
// Theory of operation. A listing fills the cache at a resourceVersion, and a stream delivers the later changes. The server
// ends each stream within a minute; the next one continues at the resourceVersion of the last event or bookmark, without a
// listing. After any error the next attempt lists: the events may be gone (410), or etcd may have been restored. The pause
// between attempts grows until a stream has lasted.
import { type Clock, delay } from '../../base/clock.ts'
import type { FlanneletteError } from '../../base/errors.ts'
import { hasStatus } from './failure.ts'
import { type NodeApi, type NodeObject, type NodeScope, WATCH_SECONDS } from './node-api.ts'

export interface NodeCache {
  names(): Iterable<string>
  /** `null` deletes the Node. Returns whether the reader of the cache is to be told. */
  set(name: string, node: NodeObject | null): boolean
}

export interface NodeWatchOptions extends NodeScope {
  readonly api: NodeApi
  readonly cache: NodeCache
  readonly clock: Clock
  /** Numbers in [0, 1). */
  readonly random: () => number
}

const FIRST_PAUSE_MS = 1000
/** With this pause, a server that is down for a minute gets at most twelve requests. */
export const LONGEST_PAUSE_MS = 8000
const STEADY_MS = 10_000

export class NodeWatch {
  readonly #options: NodeWatchOptions
  /** Of the cache; `null`: the next attempt lists. */
  #resourceVersion: string | null = null
  /** True if the reader has not seen the cache as it is, or has seen an error last. */
  #hasNews = true
  #isFirst = true
  /** Boot-clock time at which the stream of this attempt opened; `null` before. */
  #openedAtMs: number | null = null
  #pauseMs = FIRST_PAUSE_MS

  constructor(options: NodeWatchOptions) {
    this.#options = options
  }

  /** Yields the resourceVersion whenever the cache has changed, and each new reason for which it cannot be followed. */
  async *run(): AsyncGenerator<string | FlanneletteError> {
    const { clock, signal } = this.#options
    let reported = ''
    while (!signal.aborted) {
      this.#openedAtMs = null
      try {
        for await (const resourceVersion of this.#follow()) {
          reported = ''
          yield resourceVersion
        }
      } catch (error) {
        const { message } = error as FlanneletteError
        this.#resourceVersion = null
        // A 410 is routine, unless three attempts in a row have ended early before it.
        const isRoutine = hasStatus(error, 410) && this.#pauseMs <= 4 * FIRST_PAUSE_MS
        if (!signal.aborted && !isRoutine && message !== reported) {
          reported = message
          this.#hasNews = true
          yield error as FlanneletteError
        }
      }
      await delay(clock, this.#nextPauseMs(), signal)
    }
  }

  /** Lists if necessary, then follows one stream. */
  async *#follow(): AsyncGenerator<string> {
    const { api, cache, clock, random } = this.#options
    this.#resourceVersion ??= await this.#list()
    // A start does not wait for the stream; an outage ends only when the stream works.
    if (this.#isFirst) yield* this.#news(this.#resourceVersion)
    this.#isFirst = false
    // Streams of different nodes end at different times.
    const seconds = Math.ceil(WATCH_SECONDS * (1 - random() / 4))
    for await (const events of api.watch(this.#options, this.#resourceVersion, seconds)) {
      this.#openedAtMs ??= clock.bootMs()
      for (const { type, object } of events) {
        if (type !== 'BOOKMARK' && cache.set(object.metadata.name, type === 'DELETED' ? null : object))
          this.#hasNews = true
        this.#resourceVersion = object.metadata.resourceVersion
      }
      yield* this.#news(this.#resourceVersion)
    }
  }

  *#news(resourceVersion: string): Generator<string> {
    if (!this.#hasNews) return
    this.#hasNews = false
    yield resourceVersion
  }

  /** Returns the resourceVersion of the listing. Nodes are deleted only after its last page. */
  async #list(): Promise<string> {
    const { api, cache } = this.#options
    const gone = new Set(cache.names())
    let resourceVersion = ''
    for await (const { metadata, items } of api.list(this.#options)) {
      resourceVersion = metadata.resourceVersion
      for (const node of items) {
        gone.delete(node.metadata.name)
        if (cache.set(node.metadata.name, node)) this.#hasNews = true
      }
    }
    for (const name of gone) if (cache.set(name, null)) this.#hasNews = true
    return resourceVersion
  }

  #nextPauseMs(): number {
    const { clock, random } = this.#options
    if (this.#openedAtMs !== null && clock.bootMs() - this.#openedAtMs >= STEADY_MS) {
      this.#pauseMs = FIRST_PAUSE_MS
      return (FIRST_PAUSE_MS / 4) * random()
    }
    const pauseMs = this.#pauseMs
    this.#pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)
    return pauseMs * (1 - random() / 8)
  }
}
