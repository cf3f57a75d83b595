// The HTTP server of the page. Every path begins with a token, also on loopback, where other users of the host can
// connect. No request changes anything. docs/web.md lists the main limits.
//
//   GET /TOKEN/, app.js, app.css                        the page
//   GET /TOKEN/cluster                                  events: a snapshot each second
//   GET /TOKEN/journeys?filter                          events: new journeys, and the number of skipped ones
//   GET /TOKEN/connections                              events: the overview of connections each second; only on a node
//   GET /TOKEN/tables?host, why?from&to&protocol&port&sizeBytes&endpoint   one event
//   GET /TOKEN/network?about                            one event; `about` lists addresses, with commas
//   GET /TOKEN/way?recording                            one event: the stops of a recorded packet
//   GET /TOKEN/verdict                                  one event: the verdict of doctor, which sends probes; only on a node
//   GET /TOKEN/demo-trip                                one event: the ping that the demo has followed; only there
//   GET /TOKEN/playground                               the playground with its tour; only in a lab
//   GET /TOKEN/refusals                                 JSON: refused requests by reason
//
// A cookie cannot replace the token, because the browser would also send it to servers of other users on the same host.

import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import {
  createHttpServer,
  descriptorOf,
  drainServer,
  HTTP_LIMITS,
  isAllowedHost,
  limitRequestTime,
  refuseRequest,
} from '../../../base/http-server.ts'
import { sh, step } from '../../../base/remedy.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import type { ListenAddress } from '../../../config/options.ts'
import { packetData } from '../../why/packet.ts'
import { addressIn, type PacketOptions } from '../../why/question.ts'
import { encodeEvent, problemEvent } from '../events.ts'
import { DEFAULT_QUESTION_PORTS, parseQuestionPort } from '../question-port.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { Feed, journeys, overviews, type Producer, snapshots } from './feeds.ts'
import { oneAtATime } from './one-at-a-time.ts'
import { parseRecording } from './parse-recording.ts'

/** Half of the traces that a daemon allows. */
const MAX_TRACES = 4
const MAX_FILTER_LENGTH = 256
const MAX_WAITING_QUESTIONS = 64
/** Both ends of a packet and of its tunnel. */
const MAX_ADDRESSES = 4
const QUESTION_PAUSE_MS = 50
/** TCP keepalives find a viewer that has vanished while no packet is sent to it, milliseconds. */
const KEEPALIVE_MS = 30_000

const CLUSTER_FEED = Symbol('cluster')
const CONNECTIONS_FEED = Symbol('connections')

const REFUSALS = {
  malformed: [400, 'the request is not valid HTTP/1.1'],
  pipelined: [400, 'wait for an answer before the next request'],
  host: [403, 'the name in the Host header is not allowed; use an IP address or localhost'],
  token: [403, 'the token is missing or out of date; open the URL that the lab printed, or that in the file web-url'],
  path: [404, 'not found'],
  method: [405, 'the page is read-only; use GET without a body'],
  'slow-request': [408, 'the request did not arrive in time'],
  'long-filter': [414, `the filter is longer than ${MAX_FILTER_LENGTH} characters`],
  traces: [429, `${MAX_TRACES} other filters are in use; use one of them, or close a page`],
  questions: [429, 'too many questions are waiting; try again'],
  'large-headers': [431, 'the path and the headers are too long'],
} as const
type Refusal = keyof typeof REFUSALS

const SECURITY_HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
}
/** The document has its own policy, which allows its inline code by hash and forbids all requests. */
const PLAYGROUND_HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
}
const EVENTS = { 'content-type': 'text/event-stream', connection: 'close' }
const FILE_TYPES = { 'index.html': 'text/html', 'app.js': 'text/javascript', 'app.css': 'text/css' }

interface WebOptions {
  /** Default: 128 random bits. */
  readonly token?: string | undefined
  /** As for the probes. */
  readonly allowedHosts?: readonly string[]
  /** Longest time in which a request must be received, milliseconds. */
  readonly requestMs?: number
  /** The playground as one HTML document. */
  readonly playground?: string
}

export class WebServer {
  readonly #reader: ClusterReader
  readonly #token: Buffer
  readonly #allowedHosts: readonly string[]
  readonly #server: Server
  readonly #files = readPageFiles()
  readonly #playground: string | undefined
  /** The key of journeys is their filter. */
  readonly #feeds = new Map<string | symbol, Feed>()
  readonly #questions = new SerialQueue()
  readonly #refusals: Partial<Record<Refusal | 'slow-reader', number>> = {}
  readonly #closing = new AbortController()
  readonly #askVerdict = oneAtATime(() => this.#reader.verdict!(this.#closing.signal))
  #waitingQuestions = 0
  #waitingVerdicts = 0

  /** @throws FlanneletteError `usage` if the page is not built */
  constructor(reader: ClusterReader, { token, allowedHosts = [], requestMs = 5000, playground }: WebOptions = {}) {
    this.#reader = reader
    this.#token = Buffer.from(token ?? randomBytes(16).toString('hex'))
    this.#allowedHosts = allowedHosts
    this.#playground = playground
    const limits = { ...HTTP_LIMITS, requestMs: 0 }
    this.#server = createHttpServer((url, response) => this.#result(url, response), limits)
    limitRequestTime(this.#server, requestMs, (socket) => this.#refuseConnection(socket, 'slow-request'))
    this.#server.on('invalidPath', () => this.#count('path'))
    this.#server.on('connect', (_, socket) => this.#refuseConnection(socket, 'method'))
    this.#server.on('checkExpectation', ({ socket }) => this.#refuseConnection(socket, 'malformed'))
    this.#server.on('clientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (!code.startsWith('HPE_')) socket.destroy()
      else this.#refuseConnection(socket, code === 'HPE_HEADER_OVERFLOW' ? 'large-headers' : 'malformed')
    })
  }

  /** `flag` sets the address; `fd` is an inherited listener. @throws FlanneletteError `port-busy` */
  async listen({ host, port }: ListenAddress, flag: string, fd?: number): Promise<this> {
    await once(this.#server.listen(fd === undefined ? { host, port } : { fd }), 'listening').catch((cause: Error) => {
      const remedy = `Choose another address with ${flag}.`
      throw new FlanneletteError('port-busy', `cannot listen on ${host}:${port}: ${cause.message}`, { remedy, cause })
    })
    return this
  }

  /** With the token. A server on all addresses names loopback. */
  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo
    const host = ['0.0.0.0', '::'].includes(address) ? '127.0.0.1' : address
    return `http://${host.includes(':') ? `[${host}]` : host}:${port}/${this.#token}/`
  }

  get descriptor(): number {
    return descriptorOf(this.#server)
  }

  close(): Promise<void> {
    this.#closing.abort()
    for (const feed of this.#feeds.values()) feed.end()
    return drainServer(this.#server)
  }

  #result({ pathname, searchParams }: URL, response: ServerResponse): void {
    for (const [name, value] of Object.entries(SECURITY_HEADERS)) response.setHeader(name, value)
    const [, token = '', ...rest] = pathname.split('/')
    const refusal = this.#check(response.req, Buffer.from(token)) ?? this.#route(rest, searchParams, response)
    if (refusal === null) return
    this.#count(refusal)
    const [status, why] = REFUSALS[refusal]
    refuseRequest(response.setHeader('connection', 'close'), status, why)
  }

  #check({ headers, method }: IncomingMessage, token: Buffer): Refusal | null {
    if (!isAllowedHost(headers.host, this.#allowedHosts)) return 'host'
    if (token.length !== this.#token.length || !timingSafeEqual(token, this.#token)) return 'token'
    const hasBody = Number(headers['content-length']) > 0 || 'transfer-encoding' in headers
    return method !== 'GET' || hasBody ? 'method' : null
  }

  #route(segments: readonly string[], query: URLSearchParams, response: ServerResponse): Refusal | null {
    // A response that waits behind another one does not learn that its client has left.
    if (response.socket === null) return 'pipelined'
    const path = segments.join('/') || 'index.html'
    const text = (name: string) => query.get(name) ?? ''
    if (path === 'cluster') return this.#stream(CLUSTER_FEED, snapshots(this.#reader), response)
    if (path === 'connections' && this.#reader.connections)
      return this.#stream(CONNECTIONS_FEED, overviews(this.#reader), response)
    if (path === 'journeys') return this.#trace(text('filter').trim(), response)
    if (path === 'tables') return this.#ask(() => this.#reader.tables(text('host')), response)
    if (path === 'network') return this.#ask(() => this.#network(text('about')), response)
    if (path === 'why') return this.#ask(() => this.#why(text), response)
    if (path === 'way') return this.#ask(async () => this.#reader.way(parseRecording(text('recording'))), response)
    if (path === 'verdict' && this.#reader.verdict) return this.#verdict(response)
    if (path === 'demo-trip' && this.#reader.demoTrip) return this.#ask(async () => this.#reader.demoTrip, response)
    if (path === 'playground' && this.#playground !== undefined) {
      response.writeHead(200, PLAYGROUND_HEADERS).end(this.#playground)
      return null
    }
    const file =
      path === 'refusals' ? { type: 'application/json', body: JSON.stringify(this.#refusals) } : this.#files.get(path)
    if (file === undefined) return 'path'
    if (segments.length === 0) response.writeHead(308, { location: `${this.#token}/` }).end()
    else response.writeHead(200, { 'content-type': `${file.type}; charset=utf-8` }).end(file.body)
    return null
  }

  #trace(filter: string, response: ServerResponse): Refusal | null {
    if (filter.length > MAX_FILTER_LENGTH) return 'long-filter'
    const others = [...this.#feeds.keys()].filter((key) => typeof key === 'string' && key !== filter)
    return others.length >= MAX_TRACES ? 'traces' : this.#stream(filter, journeys(this.#reader, filter), response)
  }

  #stream(key: string | symbol, produce: Producer, response: ServerResponse): null {
    response.socket?.setTimeout(0).setKeepAlive(true, KEEPALIVE_MS)
    response.writeHead(200, EVENTS).flushHeaders()
    const running = this.#feeds.get(key)
    const feed = running ?? new Feed(() => this.#count('slow-reader'))
    this.#feeds.set(key, feed)
    feed.add(response)
    if (running === undefined) void feed.run(produce).then(() => this.#feeds.delete(key))
    return null
  }

  async #network(about: string): Promise<unknown> {
    const addresses = about === '' ? [] : about.split(',').map((word) => addressIn(word) ?? '')
    if (addresses.length <= MAX_ADDRESSES && !addresses.includes('')) return this.#reader.network(addresses)
    throw usageError(
      `the parameter "about" is not a list of at most ${MAX_ADDRESSES} addresses`,
      'Separate the IP addresses with commas.',
    )
  }

  async #why(text: (name: string) => string): Promise<unknown> {
    const packet = transportOptions(text('protocol'), text('port'))
    const seen = text('endpoint') === '' ? {} : { endpoint: text('endpoint') }
    const size = Number(text('sizeBytes'))
    const result = await this.#reader.why(text('from'), text('to'), { ...packet, ...seen, size })
    return { ...result, legs: result.legs.map((leg) => ({ ...leg, packet: packetData(leg.packet) })) }
  }

  /** Questions run programs, so they are answered one at a time. */
  #ask(question: () => Promise<unknown>, response: ServerResponse): Refusal | null {
    if (this.#waitingQuestions >= MAX_WAITING_QUESTIONS) return 'questions'
    this.#waitingQuestions += 1
    response.setTimeout(0)
    void this.#questions.run(async () => {
      this.#waitingQuestions -= 1
      if (response.destroyed) return
      await respond(question(), response)
      await pause(QUESTION_PAUSE_MS)
    })
    return null
  }

  /** doctor takes seconds, so the other questions do not wait for it. */
  #verdict(response: ServerResponse): Refusal | null {
    if (this.#waitingVerdicts >= MAX_WAITING_QUESTIONS) return 'questions'
    this.#waitingVerdicts += 1
    response.setTimeout(0)
    void respond(this.#askVerdict(), response).then(() => {
      this.#waitingVerdicts -= 1
    })
    return null
  }

  #refuseConnection(socket: Duplex, refusal: Refusal): void {
    const [status, why] = REFUSALS[refusal]
    this.#count(refusal)
    socket
      .on('error', () => {})
      .write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n${why}\n`)
    socket.destroy()
  }

  #count(reason: Refusal | 'slow-reader'): void {
    this.#refusals[reason] = (this.#refusals[reason] ?? 0) + 1
  }
}

async function respond(result: Promise<unknown>, response: ServerResponse): Promise<void> {
  const event = await result.then((value) => ({ value }), problemEvent)
  response.setTimeout(HTTP_LIMITS.silenceMs).writeHead(200, EVENTS).end(encodeEvent(event))
}

/** Reads the files once: no request reaches the file system, and an upgrade cannot mix two versions. */
function readPageFiles(): Map<string, { readonly type: string; readonly body: Buffer }> {
  const folder = import.meta.url.endsWith('.ts') ? '../../../../dist/web/live/' : '../../../../web/live/'
  const read = (name: string) => readFileSync(new URL(folder + name, import.meta.url))
  try {
    return new Map(Object.entries(FILE_TYPES).map(([name, type]) => [name, { type, body: read(name) }]))
  } catch (error) {
    throw usageError(
      `cannot read the web page: ${(error as Error).message}`,
      step('Build the page first.', sh`npm run build`),
    )
  }
}

/** Returns the flags of `why` for a protocol and its port. @throws FlanneletteError `usage` */
function transportOptions(protocol: string, port: string): PacketOptions {
  if (protocol === 'icmp') return {}
  if (protocol !== 'tcp' && protocol !== 'udp') throw usageError('the protocol is not known', 'Use icmp, tcp or udp.')
  return { [protocol]: parseQuestionPort(port) ?? DEFAULT_QUESTION_PORTS[protocol] }
}
