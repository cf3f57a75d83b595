// One call: the stream of a client, and its counterpart at etcd.
import {
  type ClientHttp2Stream,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Client } from './client.ts'
import { Refusal } from './grpc.ts'
import type { MemberEtcd } from './member-etcd.ts'
import { WATCH } from './rights.ts'

const RESPONSE_HEADERS = { ':status': 200, 'content-type': 'application/grpc' }
/** etcd gets no other header of a client. It makes a metric of each `client-api-version`, and can crash on one (etcd-io/etcd#13553). */
const PASSED_HEADERS = ['token', 'hasleader', 'grpc-timeout']

export class Call {
  readonly stream: ServerHttp2Stream
  readonly path: string
  readonly closed: Promise<void>
  readonly #headers: IncomingHttpHeaders
  readonly #etcd: MemberEtcd
  readonly #client: Client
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
    stream.once('close', () => this.#upstream?.destroy())
    stream.once('wantTrailers', () => {
      stream.sendTrailers(this.#trailers ?? {})
      this.#stopReading()
    })
  }

  /** Opens the call at etcd, and passes its responses on. @throws Error if the call has ended */
  forward(): ClientHttp2Stream {
    const { stream, path } = this
    if (this.#trailers !== null || stream.destroyed) throw new Error('the call has ended')
    const passed = PASSED_HEADERS.filter((name) => name in this.#headers).map((name) => [name, this.#headers[name]])
    const request = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
    const upstream = this.#etcd.request(path === WATCH ? 'watches' : 'calls', {
      ...Object.fromEntries(passed),
      ...request,
    })
    this.#upstream = upstream
    let status: IncomingHttpHeaders = {}
    // A response without messages has its status in its headers.
    const noteStatus = (headers: IncomingHttpHeaders): void => {
      status = headers
    }
    upstream.on('response', noteStatus).on('trailers', noteStatus)
    upstream.on('data', (chunk: Buffer) => this.#pass(upstream, chunk))
    stream.on('drain', () => upstream.resume())
    const lost = (): void => this.refuse(new Refusal('unavailable', 'the etcd of this member has stopped'))
    upstream.on('error', lost).on('end', () => {
      const { 'grpc-status': code, 'grpc-message': message = '' } = status
      if (code === undefined) lost()
      else this.#end({ 'grpc-status': code, 'grpc-message': message })
    })
    return upstream
  }

  #pass(upstream: ClientHttp2Stream, chunk: Buffer): void {
    const { stream } = this
    if (this.#trailers !== null || stream.closed || stream.destroyed) return
    if (!stream.headersSent) stream.respond(RESPONSE_HEADERS, { waitForTrailers: true })
    if (this.path === WATCH) this.#client.countTraffic(chunk.length)
    if (!stream.write(chunk)) upstream.pause()
  }

  refuse(refusal: Refusal): void {
    this.#end(refusal.trailers)
    this.#upstream?.destroy()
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
