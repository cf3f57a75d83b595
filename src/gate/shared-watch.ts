// One watch of the leases at etcd for all daemons, so that etcd sends a change once, not once for each node.
//
// A daemon lists the leases, watches from that revision, and skips the events of that revision. So it can join unless the shared
// watch has passed a later revision, and otherwise gets a watch of its own. The shared watch starts at the present, so no client
// can make it replay the history. The daemon compares the revision in each response with what it has read, so the gate invents
// none: it asks etcd for its progress, and passes that header on.
import type { ClientHttp2Stream } from 'node:http2'
import type { Clock, Timer } from '../base/clock.ts'
import type { ReadableRange } from '../model/state/keeper-messages.ts'
import type { Call } from './call.ts'
import { decode, encode, Refusal, readMessages, withPrefix } from './grpc.ts'
import type { MemberEtcd } from './member-etcd.ts'
import { WATCH, type WatchRequest } from './rights.ts'

interface WatchResponse {
  readonly header: { readonly revision: string }
  readonly watch_id?: string
  readonly created?: boolean
  readonly canceled?: boolean
  readonly events?: readonly { readonly kv: { readonly mod_revision: string } }[]
}

/** A call that waits for etcd's progress to reach the revision that it has read. */
interface Waiter {
  readonly readRevision: number
  /** Gets `null` if the call or the watch ends before. */
  readonly onProgress: (response: WatchResponse | null) => void
}

/** The fields of a daemon's request. */
const SHARED_FIELDS = ['key', 'range_end', 'start_revision', 'progress_notify']
/** That of a response to a request for progress. */
const NO_WATCH_ID = '-1'
/** A daemon that falls so far behind lists the leases again. */
const MAX_UNREAD_BYTES = 1024 * 1024
/** etcd 3.5 ignores a request for progress while a watch catches up. */
const ASK_AGAIN_MS = 100
/** The shared watch has the login of its first client, for which etcd may wait without end. */
const JOIN_MS = 1000

const NOT_READ = new Refusal('unavailable', 'the watch is not read')

/** Opens the shared watch for its first daemon. */
export class LeaseWatches {
  readonly #etcd: MemberEtcd
  readonly #leases: ReadableRange
  readonly #clock: Clock
  #shared: SharedWatch | null = null

  constructor(etcd: MemberEtcd, leases: ReadableRange, clock: Clock) {
    this.#etcd = etcd
    this.#leases = leases
    this.#clock = clock
  }

  /** Resolves with `null` if the call needs a watch of its own. */
  async join(call: Call, { create_request: request = {} }: WatchRequest): Promise<SharedWatch | null> {
    const { key, range_end, start_revision } = request
    const isOfLeases = String(key) === this.#leases.from && String(range_end) === this.#leases.to
    const isUsual = Object.keys(request).every((name) => SHARED_FIELDS.includes(name))
    if (!isOfLeases || !isUsual || !(Number(start_revision) > 0)) return null
    if (this.#shared === null || this.#shared.hasEnded) {
      const upstream = this.#etcd.request('watches', { ...call.headersForEtcd, ':path': WATCH })
      upstream.write(encode('WatchRequest', { create_request: { key, range_end, progress_notify: true } }))
      this.#shared = new SharedWatch(upstream, this.#clock)
    }
    const shared = this.#shared
    return (await shared.add(call, Number(start_revision))) ? shared : null
  }
}

export class SharedWatch {
  hasEnded = false
  readonly #upstream: ClientHttp2Stream
  readonly #clock: Clock
  /** With the revision that each has read. */
  readonly #calls = new Map<Call, number>()
  readonly #waiters = new Map<Call, Waiter>()
  #askAgain: Timer | null = null
  /** No event up to this revision is still to come; `null` until etcd has created the watch. */
  #passed: number | null = null

  constructor(upstream: ClientHttp2Stream, clock: Clock) {
    this.#upstream = upstream
    this.#clock = clock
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

  /** Resolves with whether the call gets all events after that revision. */
  async add(call: Call, readRevision: number): Promise<boolean> {
    const giveUp = this.#clock.after(JOIN_MS, () => (this.#passed === null ? this.#end('') : this.#remove(call)))
    void call.closed.then(() => this.#remove(call))
    const fits = await new Promise<boolean>((resolve) => {
      const onProgress = (progress: WatchResponse | null): void => {
        giveUp.cancel()
        const isInTime = progress !== null && readRevision >= this.#passed!
        if (isInTime) {
          this.#calls.set(call, readRevision)
          call.send(encode('WatchResponse', { header: progress.header, created: true }))
        }
        resolve(isInTime)
      }
      this.#awaitProgress(call, { readRevision, onProgress })
    })
    if (!fits) this.#remove(call)
    return fits
  }

  reportProgress(call: Call): void {
    const readRevision = this.#calls.get(call)
    const onProgress = (progress: WatchResponse | null) => progress && call.send(encode('WatchResponse', progress))
    if (readRevision !== undefined) this.#awaitProgress(call, { readRevision, onProgress })
  }

  #remove(call: Call): void {
    this.#calls.delete(call)
    this.#waiters.get(call)?.onProgress(null)
    this.#waiters.delete(call)
    if (this.#calls.size + this.#waiters.size === 0) this.#end('')
  }

  #awaitProgress(call: Call, waiter: Waiter): void {
    this.#waiters.set(call, waiter)
    this.#askProgress()
  }

  #askProgress(): void {
    this.#askAgain?.cancel()
    if (this.hasEnded || this.#passed === null || this.#waiters.size === 0) return
    this.#upstream.write(encode('WatchRequest', { progress_request: {} }))
    this.#askAgain = this.#clock.after(ASK_AGAIN_MS, () => this.#askProgress())
  }

  async #run(): Promise<void> {
    for await (const bytes of readMessages(this.#upstream, Number.POSITIVE_INFINITY)) {
      const response = decode<WatchResponse>('WatchResponse', bytes)
      if (response.canceled) return
      if (response.created) {
        this.#passed = Number(response.header.revision)
        this.#askProgress()
      } else if (response.watch_id === NO_WATCH_ID) this.#passProgress(response)
      else this.#distribute(response, withPrefix(bytes))
    }
  }

  #passProgress(progress: WatchResponse): void {
    for (const [call, { readRevision, onProgress }] of this.#waiters) {
      // This may be the response to an earlier request.
      if (readRevision > Number(progress.header.revision)) continue
      this.#waiters.delete(call)
      onProgress(progress)
    }
  }

  #distribute({ header, events = [] }: WatchResponse, message: Buffer): void {
    this.#passed = Number(events.at(-1)?.kv.mod_revision ?? this.#passed)
    for (const [call, readRevision] of this.#calls) {
      if (call.stream.writableLength > MAX_UNREAD_BYTES) call.refuse(NOT_READ)
      // An earlier response has nothing new, and would look like a store that has gone back.
      else if (Number(header.revision) >= readRevision) call.send(message)
    }
  }

  #end(reason: string): void {
    if (this.hasEnded) return
    this.hasEnded = true
    this.#upstream.destroy()
    for (const call of this.#calls.keys()) call.refuse(new Refusal('unavailable', reason))
    for (const { onProgress } of this.#waiters.values()) onProgress(null)
  }
}
