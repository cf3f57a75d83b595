// One watch at etcd for all daemons that watch the same keys, so that etcd sends a change once, not once for each node.
//
// A daemon lists the keys, and then watches from that revision. It can join a shared watch unless that has passed on a later
// event, and otherwise gets a watch of its own. The daemon compares the revision in each response with what it has read, so the
// gate invents none: it asks etcd for its progress, and passes that header on.

import type { ClientHttp2Stream } from 'node:http2'
import type { Clock, Timer } from '../base/clock.ts'
import type { Call } from './call.ts'
import { decode, encode, Refusal, readMessages, withPrefix } from './grpc.ts'
import type { MemberEtcd } from './member-etcd.ts'
import { WATCH } from './rights.ts'

export interface WatchRequest {
  readonly create_request?: { readonly key?: Buffer; readonly range_end?: Buffer; readonly start_revision?: string }
  readonly progress_request?: object
}

interface WatchResponse {
  readonly header: { readonly revision: string }
  readonly watch_id?: string
  readonly created?: boolean
  readonly canceled?: boolean
  readonly events?: readonly { readonly kv: { readonly mod_revision: string } }[]
}

/** A call that waits for etcd's progress to reach its first revision. */
interface Waiter {
  readonly from: number
  /** Gets `null` if the watch ends before. */
  readonly onProgress: (response: WatchResponse | null) => void
}

/** The fields of a daemon's request. */
const SHARED_FIELDS = ['key', 'range_end', 'start_revision', 'progress_notify']
/** That of a response to a request for progress. */
const NO_WATCH_ID = '-1'
/** A daemon that falls so far behind reads the keys again. */
const MAX_UNREAD_BYTES = 1024 * 1024
/** etcd 3.5 ignores a request for progress while a watch catches up. */
const ASK_AGAIN_MS = 100
const NOT_READ = new Refusal('unavailable', 'the watch is not read')

export class SharedWatches {
  readonly #etcd: MemberEtcd
  readonly #clock: Clock
  readonly #watches = new Map<string, SharedWatch>()

  constructor(etcd: MemberEtcd, clock: Clock) {
    this.#clock = clock
    this.#etcd = etcd
  }

  /** Resolves with `null` if the call needs a watch of its own. */
  async join(call: Call, { create_request: request }: WatchRequest): Promise<SharedWatch | null> {
    if (request?.range_end === undefined || Object.keys(request).some((name) => !SHARED_FIELDS.includes(name)))
      return null
    const { key, range_end, start_revision } = request
    const from = Number(start_revision)
    if (!(from > 0)) return null
    const name = JSON.stringify([key, range_end])
    let watch = this.#watches.get(name)
    if (watch === undefined) {
      const upstream = this.#etcd.request('watches', { ...call.headersForEtcd, ':path': WATCH })
      upstream.write(
        encode('WatchRequest', { create_request: { key, range_end, start_revision, progress_notify: true } }),
      )
      watch = new SharedWatch(upstream, from, this.#clock, () => this.#watches.delete(name))
      this.#watches.set(name, watch)
    }
    return (await watch.add(call, from)) ? watch : null
  }
}

export class SharedWatch {
  readonly #upstream: ClientHttp2Stream
  readonly #onEnd: () => void
  /** With the first revision that each wants. */
  readonly #calls = new Map<Call, number>()
  readonly #awaitingProgress = new Map<Call, Waiter>()
  readonly #clock: Clock
  #askAgain: Timer | null = null
  /** The calls that have joined, or are about to. */
  #users = 0
  /** The oldest revision from which a call can still get all events. */
  #oldest: number
  /** The last response with events, which has those of that revision. */
  #latest: WatchResponse | null = null
  #hasEnded = false

  constructor(upstream: ClientHttp2Stream, from: number, clock: Clock, onEnd: () => void) {
    this.#clock = clock
    this.#oldest = from
    this.#upstream = upstream
    this.#onEnd = onEnd
    let reason = 'the watch at etcd has ended'
    const noteReason = ({ 'grpc-message': message }: Record<string, unknown>): void => {
      if (message) reason = String(message)
    }
    upstream.on('response', noteReason).on('trailers', noteReason)
    // The loop reports it.
    upstream.on('error', () => {})
    const end = (): void => this.#end(reason)
    this.#run().then(end, end)
  }

  /** Resolves with whether the call gets all events from that revision on. */
  async add(call: Call, from: number): Promise<boolean> {
    if (from < this.#oldest) return false
    this.#users++
    void call.closed.then(() => {
      this.#calls.delete(call)
      this.#awaitingProgress.get(call)?.onProgress(null)
      this.#awaitingProgress.delete(call)
      if (--this.#users === 0) this.#end('')
    })
    return new Promise((resolve) => {
      const onProgress = (progress: WatchResponse | null): void => {
        const fits = progress !== null && from >= this.#oldest
        if (fits) {
          this.#calls.set(call, from)
          call.send(encode('WatchResponse', { header: progress.header, created: true }))
          if (this.#latest !== null) sendEventsFrom(from, { ...this.#latest, header: progress.header }, call)
        }
        resolve(fits)
      }
      this.#awaitProgress(call, { from, onProgress })
    })
  }

  reportProgress(call: Call): void {
    const from = this.#calls.get(call)
    if (from === undefined) return
    this.#awaitProgress(call, {
      from,
      onProgress: (progress) => progress && call.send(encode('WatchResponse', progress)),
    })
  }

  #awaitProgress(call: Call, waiter: Waiter): void {
    this.#awaitingProgress.set(call, waiter)
    this.#askProgress()
  }

  #askProgress(): void {
    this.#askAgain?.cancel()
    if (this.#hasEnded || this.#awaitingProgress.size === 0) return
    this.#upstream.write(encode('WatchRequest', { progress_request: {} }))
    this.#askAgain = this.#clock.after(ASK_AGAIN_MS, () => this.#askProgress())
  }

  #passProgress(progress: WatchResponse): void {
    for (const [call, { from, onProgress }] of this.#awaitingProgress) {
      // This may be the response to an earlier request.
      if (from > Number(progress.header.revision)) continue
      this.#awaitingProgress.delete(call)
      onProgress(progress)
    }
  }

  async #run(): Promise<void> {
    for await (const bytes of readMessages(this.#upstream, Number.POSITIVE_INFINITY)) {
      const response = decode<WatchResponse>('WatchResponse', bytes)
      if (response.canceled) return
      if (response.created) continue
      if (response.watch_id === NO_WATCH_ID) this.#passProgress(response)
      else this.#distribute(response, withPrefix(bytes))
    }
  }

  #distribute(response: WatchResponse, message: Buffer): void {
    const revisions = (response.events ?? []).map(({ kv }) => Number(kv.mod_revision))
    // A response without events says that nothing has changed up to its revision.
    const [first = Number(response.header.revision)] = revisions
    if (revisions.length > 0) {
      this.#oldest = revisions.at(-1)!
      this.#latest = response
    }
    for (const [call, from] of this.#calls) {
      if (call.stream.writableLength > MAX_UNREAD_BYTES) call.refuse(NOT_READ)
      else if (first >= from) call.send(message)
      else sendEventsFrom(from, response, call)
    }
  }

  #end(reason: string): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#onEnd()
    this.#upstream.destroy()
    for (const call of this.#calls.keys()) call.refuse(new Refusal('unavailable', reason))
    for (const { onProgress } of this.#awaitingProgress.values()) onProgress(null)
  }
}

function sendEventsFrom(revision: number, response: WatchResponse, call: Call): void {
  const events = (response.events ?? []).filter(({ kv }) => Number(kv.mod_revision) >= revision)
  if (events.length > 0) call.send(encode('WatchResponse', { ...response, events }))
}
