// Follows Nodes through outages of any length, with one request at a time.
//
// Theory of operation. A listing fills the cache at a resourceVersion, and a stream delivers the later changes. The server
// ends each stream within a minute; the next one continues at the resourceVersion of the last event or bookmark, without a
// listing. After any error the next attempt lists: the events may be gone (410), or etcd may have been restored. Only a server
// that asks for a wait gets no listing, which would add to its load. The pause between attempts grows until a stream has
// lasted, and is never shorter than the server has asked.
//
// Streams are short because only its end proves that a quiet stream was alive. A thousand daemons open about twenty a second.

import { Backoff } from '../../../base/backoff.ts'
import { type Clock, delay } from '../../../base/clock.ts'
import type { FlanneletteError } from '../../../base/errors.ts'
import { ApiStatusError, hasStatus } from './failure.ts'
import { type NodeApi, type NodeObject, type NodeScope, WATCH_SECONDS } from './node-api.ts'

export interface NodeCache {
  names(): Iterable<string>
  /** `null` deletes the Node. Returns whether the reader of the cache is to be told. */
  set(name: string, node: NodeObject | null): boolean
}

interface NodeWatchOptions extends NodeScope {
  readonly api: NodeApi
  readonly cache: NodeCache
  readonly clock: Clock
  /** Numbers in [0, 1). */
  readonly random: () => number
}

const FIRST_PAUSE_MS = 1000
/** With this pause, a server that is down for a minute gets at most twelve requests. */
export const MAX_PAUSE_MS = 8000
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
  readonly #backoff: Backoff

  constructor(options: NodeWatchOptions) {
    this.#options = options
    const { random } = options
    this.#backoff = new Backoff({ firstMs: FIRST_PAUSE_MS, maxMs: MAX_PAUSE_MS, jitter: 1 / 8, random })
  }

  /** Yields the resourceVersion whenever the cache has changed, and each new reason for which it cannot be followed. */
  async *run(): AsyncGenerator<string | FlanneletteError> {
    const { clock, random, signal } = this.#options
    let reported = ''
    while (!signal.aborted) {
      this.#openedAtMs = null
      let askedMs = 0
      try {
        for await (const resourceVersion of this.#follow()) {
          reported = ''
          yield resourceVersion
        }
      } catch (error) {
        const { message } = error as FlanneletteError
        askedMs = (error instanceof ApiStatusError && error.retryAfterMs) || 0
        // A 504 with a wait says that the server has not reached the resourceVersion, as after a restore.
        if (askedMs === 0 || hasStatus(error, 504)) this.#resourceVersion = null
        // A 410 and a short wait are routine, unless three attempts in a row have ended early before them.
        const isBrief = hasStatus(error, 410) || (askedMs > 0 && askedMs <= MAX_PAUSE_MS)
        const isRoutine = isBrief && this.#backoff.failures < 3
        if (!signal.aborted && !isRoutine && message !== reported) {
          reported = message
          this.#hasNews = true
          yield error as FlanneletteError
        }
      }
      await delay(clock, Math.max(this.#nextPauseMs(), askedMs * (1 + random() / 8)), signal)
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
    // A later listing must not be older than the cache.
    for await (const part of api.list(this.#options, this.#isFirst)) {
      resourceVersion = part.resourceVersion ?? resourceVersion
      for (const node of part.nodes) {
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
      this.#backoff.reset()
      return (FIRST_PAUSE_MS / 4) * random()
    }
    return this.#backoff.next()
  }
}

interface NodePollOptions extends Pick<NodeWatchOptions, 'cache' | 'clock' | 'random' | 'signal'> {
  /** Resolves with the name of the Node, and with the Node unless it does not exist. */
  readonly read: () => Promise<{ readonly name: string; readonly node: NodeObject | null }>
  readonly intervalMs: number
}

/**
 * Follows one Node by reading it at intervals, which takes only the verb `get`. With the backend `alloc` a node has no
 * peers, and flanneld neither lists nor watches there. Yields what `NodeWatch.run` yields.
 */
export async function* pollNode(options: NodePollOptions): AsyncGenerator<string | FlanneletteError> {
  const { cache, clock, random, signal, read, intervalMs } = options
  /** The message of the error that the reader has seen last; empty after a snapshot, `null` at first. */
  let reported: string | null = null
  let resourceVersion = '0'
  while (!signal.aborted) {
    const found = await read().catch((error: FlanneletteError) => error)
    if (signal.aborted) return
    const isError = found instanceof Error
    const message = isError ? found.message : ''
    if (!isError) resourceVersion = found.node?.metadata.resourceVersion ?? resourceVersion
    const isChanged = !isError && cache.set(found.name, found.node)
    if (isChanged || message !== reported) yield isError ? found : resourceVersion
    reported = message
    await delay(clock, (isError ? MAX_PAUSE_MS : intervalMs) * (1 - random() / 4), signal)
  }
}
