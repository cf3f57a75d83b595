// The daemon's local socket: HTTP on a Unix socket of mode 0600, for commands that root runs on this host.
// docs/monitoring.md describes it.
//
//   GET /status             the status of the node, as in status.json
//   GET /engines            settings and forwarding table of each userspace tunnel
//   GET /history            the last generations of the table, with their causes
//   GET /counters           counters by name
//   GET /health             checks and whether they passed
//   GET /trace              the engine's steps, until the reader disconnects (src/model/api/trace-protocol.ts)
//   GET /trace?steps=200    so many steps as JSON lines (step-lines.ts)
//   GET /drops              the last dropped packets; with ?follow the next ones
//   GET /takeover           with an Upgrade header: the protocol of src/daemon/takeover/channel.ts

import { once } from 'node:events'
import type { Server, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { getSystemErrorMap } from 'node:util'
import { FlanneletteError } from '../../base/errors.ts'
import { createHttpServer, descriptorOf, drainServer, HTTP_LIMITS, refuseRequest } from '../../base/http-server.ts'
import { isListening, MAX_SOCKET_PATH_BYTES } from '../../base/local-socket.ts'
import { fileProblem, kindAt, refuseForeignFile, removeOwnFile } from '../../base/own-file.ts'
import { withSteps } from '../../base/remedy-json.ts'
import { SharedDescriptors } from '../../base/shared-descriptors.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import type { Tracer } from '../backend/backend.ts'
import type { UnixStream } from '../unix/unix-stream.native.ts'
import { TraceServer } from './trace-server.ts'

/** A reader of /trace may wait long for the next step, and its request may hold a filter of 4096 instructions. */
const LIMITS = { ...HTTP_LIMITS, silenceMs: 0, headerBytes: 256 * 1024 }
const PATHS = '/status, /engines, /history, /counters, /health, /trace and /drops'
const NO_UPGRADE = 'HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nuse HTTP/1.1 without an Upgrade header\n'

export interface ApiOptions {
  readonly path: string
  /** `null` for a backend whose packets do not pass through this process. Called for each request. */
  readonly tracer: () => Tracer | null
  readonly status: () => DaemonStatus
  /** Further documents by their path, as JSON text. Default: none. */
  readonly documents?: Readonly<Record<string, () => string>>
  /** Receives the connection of a successor. Default: the connection is closed. */
  readonly onTakeover?: (stream: UnixStream) => void
}

export class ApiServer {
  readonly #server: Server
  readonly #options: ApiOptions
  readonly #traces = new TraceServer()

  constructor(options: ApiOptions) {
    this.#options = options
    this.#server = createHttpServer((url, response) => this.#answer(url, response), LIMITS)
    this.#server.on('upgrade', ({ url }, socket) => void this.#upgrade(url, socket))
  }

  /** Recorded steps that were dropped because a reader was too slow. */
  get lostSteps(): number {
    return this.#traces.lostRecords
  }

  /** Listens; replaces the socket of a daemon that died. @throws FlanneletteError `usage` when the socket cannot be created */
  async start(shared = new SharedDescriptors()): Promise<void> {
    const { path } = this.#options
    try {
      const [fd = await bind(path)] = shared.take('api')
      await once(this.#server.listen({ fd }), 'listening')
      shared.offer('api', () => [fd])
    } catch (error) {
      const message = `cannot create the socket ${path}: ${fileProblem(error)}`
      throw new FlanneletteError('usage', message, {
        remedy: 'Choose a different path with --api-socket.',
        cause: error,
      })
    }
  }

  /** Leaves the socket to another daemon. */
  drain(): Promise<void> {
    return drainServer(this.#server)
  }

  stop(): void {
    if (this.#server.listening) removeOwnFile(this.#options.path, 'socket')
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #upgrade(url: string | undefined, socket: Duplex): Promise<void> {
    socket.on('error', () => {})
    const { onTakeover = (unwanted) => unwanted.close() } = this.#options
    if (url !== '/takeover') return void socket.end(NO_UPGRADE, () => socket.destroy())
    const { UnixStream } = await import('../unix/unix-stream.native.ts')
    const stream = UnixStream.duplicate(descriptorOf(socket))
    socket.destroy()
    if (typeof stream === 'object') onTakeover(stream)
  }

  async #answer(url: URL, response: ServerResponse): Promise<void> {
    const { status, tracer, documents } = this.#options
    const document = documents?.[url.pathname]
    if (document !== undefined) response.writeHead(200, { 'content-type': 'application/json' }).end(`${document()}\n`)
    else if (url.pathname === '/status') sendJson(response, status())
    else if (url.pathname === '/counters') sendJson(response, status().counters)
    else if (url.pathname === '/health') sendJson(response, status().health)
    else if (['/trace', '/drops'].includes(url.pathname)) await this.#traces.answer(url, tracer(), response)
    else refuseRequest(response, 404, `not found; the paths are ${PATHS}`)
  }
}

/** Sets the mode by the umask: with a later chmod, another user could connect in between. @throws Error */
async function bind(path: string): Promise<number> {
  const { bindUnixSocket } = await import('../unix/unix-stream.native.ts')
  if (Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES) throw new Error(`longer than ${MAX_SOCKET_PATH_BYTES} bytes`)
  refuseForeignFile(path, 'socket')
  if (kindAt(path) !== null && (await isListening(path))) throw new Error('another process uses it')
  removeOwnFile(path, 'socket')
  const before = process.umask(0o177)
  const fd = bindUnixSocket(path)
  process.umask(before)
  if (fd < 0) throw new Error(getSystemErrorMap().get(fd)?.join(': '))
  return fd
}

function sendJson(response: ServerResponse, body: unknown): void {
  response.writeHead(200, { 'content-type': 'application/json' }).end(`${JSON.stringify(withSteps(body))}\n`)
}
