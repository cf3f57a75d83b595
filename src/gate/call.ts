// One call: the stream of a client, and its counterpart at etcd.
import { once } from 'node:events'
import {
  type ClientHttp2Stream,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import { type Account, type Client, closingOf } from './client.ts'
import { announcementCounter, Refusal } from './grpc.ts'
import type { MemberEtcd } from './member-etcd.ts'
import { WATCH } from './rights.ts'

const RESPONSE_HEADERS = { ':status': 200, 'content-type': 'application/grpc' }
/** etcd gets no other header of a client, but its deadline. It makes a metric of each `client-api-version`, and can crash on one (etcd-io/etcd#13553). */
const PASSED_HEADERS = ['token', 'hasleader']

export class Call {
  readonly stream: ServerHttp2Stream
  readonly path: string
  readonly closed: Promise<void>
  /** Aborts when the stream has closed. */
  readonly gone: AbortSignal
  /** Pays for the responses on a stream of watches. */
  account: Account = 'own'
  readonly #headers: IncomingHttpHeaders
  readonly #etcd: MemberEtcd
  readonly #client: Client
  readonly #countAnnounced = announcementCounter()
  #upstream: ClientHttp2Stream | null = null
  /** `null` until the call has its status. */
  #trailers: OutgoingHttpHeaders | null = null

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, etcd: MemberEtcd, client: Client) {
    this.stream = stream
    this.path = headers[':path'] ?? ''
    this.#headers = headers
    this.#etcd = etcd
    this.#client = client
    // A client may cancel its call at any time.
    stream.on('error', () => {})
    this.closed = new Promise((resolve) => stream.once('close', resolve))
    this.gone = closingOf(stream)
    stream.once('close', () => this.#upstream?.destroy())
    stream.once('wantTrailers', () => {
      stream.sendTrailers(this.#trailers ?? {})
      this.#stopReading()
    })
  }

  /** Without the path and the deadline. */
  get headersForEtcd(): OutgoingHttpHeaders {
    const passed = PASSED_HEADERS.filter((name) => name in this.#headers).map((name) => [name, this.#headers[name]])
    return { ...Object.fromEntries(passed), ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' }
  }

  get token(): string {
    return String(this.#headers.token ?? '')
  }

  /** True for a host with the client of flannelette, which opens a stream for each watch, and wants a member with a leader. */
  get isOfDaemon(): boolean {
    if (this.#client.kind !== 'host') return false
    return String(this.#headers['user-agent']).startsWith('flannelette/') && this.#headers.hasleader === 'true'
  }

  /** Opens the call at etcd, and passes its responses on. @throws Error if the call has ended */
  forward(): ClientHttp2Stream {
    const { stream, path } = this
    if (this.#trailers !== null || stream.destroyed) throw new Error('the call has ended')
    // etcd would quote any other text in its response.
    const timeout = /^\d{1,8}[HMSmun]$/.exec(String(this.#headers['grpc-timeout']))?.[0]
    const headers = { ...this.headersForEtcd, ...(timeout && { 'grpc-timeout': timeout }), ':path': path }
    const upstream = this.#etcd.request(path === WATCH ? 'watches' : 'calls', headers)
    this.#upstream = upstream
    let status: IncomingHttpHeaders = {}
    // A response without messages has its status in its headers.
    const noteStatus = (headers: IncomingHttpHeaders): void => {
      status = headers
    }
    upstream.on('response', noteStatus).on('trailers', noteStatus)
    upstream.on('data', (chunk: Buffer) => {
      if (this.send(chunk) || upstream.isPaused()) return
      upstream.pause()
      if (path === WATCH && this.#client.kind !== 'root') void this.awaitReader()
    })
    stream.on('drain', () => upstream.resume())
    const lost = (): void => this.refuse(new Refusal('unavailable', 'the etcd of this member has stopped'))
    upstream.on('error', lost).on('end', () => {
      const { 'grpc-status': code, 'grpc-message': message = '' } = status
      if (code === undefined) lost()
      else this.#end({ 'grpc-status': code, 'grpc-message': message })
    })
    return upstream
  }

  /** Returns false if the client has yet to read earlier bytes. */
  send(bytes: Buffer): boolean {
    const { stream } = this
    if (this.#trailers !== null || stream.closed || stream.destroyed) return true
    if (!stream.headersSent) stream.respond(RESPONSE_HEADERS, { waitForTrailers: true })
    // etcd holds a whole response as soon as it begins. The connection charges for the responses of other calls.
    if (this.path === WATCH) this.#client.countTraffic(this.#countAnnounced(bytes), this.account)
    return stream.write(bytes)
  }

  refuse(refusal: Refusal): void {
    this.#end(refusal.trailers)
    this.#upstream?.destroy()
  }

  /** Resolves when the client has read what was sent. Ends the call if that takes too long, because etcd keeps the rest. */
  async awaitReader(): Promise<void> {
    if (!this.stream.writableNeedDrain) return
    let isRead = false
    const drained = once(this.stream, 'drain', { signal: this.gone }).then(() => {
      isRead = true
    })
    await this.#client.awaitEnd(drained.catch(() => {}))
    if (!isRead) this.stream.destroy()
  }

  #end(trailers: OutgoingHttpHeaders): void {
    const { stream } = this
    if (this.#trailers !== null || stream.closed || stream.destroyed) return
    this.#trailers = trailers
    if (stream.headersSent) return void stream.end()
    stream.respond({ ...RESPONSE_HEADERS, ...trailers }, { endStream: true })
    this.#stopReading()
  }

  /** A stream closes only when its input has been read too. */
  #stopReading(): void {
    setImmediate(() => this.stream.resume().close(constants.NGHTTP2_NO_ERROR))
  }
}
