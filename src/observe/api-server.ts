// The daemon's local socket: HTTP on a Unix socket of mode 0600, for commands that root runs on this host.
// docs/operations.md describes it.
//
//   GET /status             the status of the node, as in status.json
//   GET /counters           counters by name
//   GET /health             checks and whether they passed
//   GET /trace?steps=200    the engine's next steps as JSON lines, until that many were seen or the reader disconnects
//   GET /takeover           with an Upgrade header: the protocol of src/takeover/channel.ts
import { once } from 'node:events'
import type { Server, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { getSystemErrorMap } from 'node:util'
import { type UnixStream, unixSockets } from '../../dataplane/linux.ts'
import type { Tracer } from '../backend/backend.ts'
import { FlanneletteError } from '../base/errors.ts'
import { fileProblem, kindAt, refuseForeignFile, removeOwnFile } from '../base/own-file.ts'
import { SharedDescriptors } from '../base/shared-descriptors.ts'
import type { DaemonStatus } from '../status/daemon-status.ts'
import { stepToLine } from '../trace/trace-stream.ts'
import { createHttpServer, descriptorOf, drainServer, HTTP_LIMITS, PLAIN_TEXT } from './http-server.ts'

const DEFAULT_STEPS = 200
const MAX_STEPS = 100_000
/** A reader that is so many bytes behind loses steps, so that it does not fill the daemon's memory. */
const MAX_BACKLOG_BYTES = 4 * 1024 * 1024
/** Longest path of a socket (unix(7)), without the final zero byte. */
const MAX_PATH_BYTES = 107
const NO_UPGRADE = 'HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nuse HTTP/1.1 without an Upgrade header\n'

export interface ApiOptions {
  readonly path: string
  /** `null` for a backend whose packets do not pass through this process. Called for each request. */
  readonly tracer: () => Tracer | null
  readonly status: () => DaemonStatus
  /** Receives the connection of a successor. Default: the connection is closed. */
  readonly onTakeover?: (stream: UnixStream) => void
}

export class ApiServer {
  readonly #server: Server
  readonly #options: ApiOptions
  #lostSteps = 0

  constructor(options: ApiOptions) {
    this.#options = options
    // A reader of /trace may wait long for the next step.
    this.#server = createHttpServer((url, response) => this.#answer(url, response), { ...HTTP_LIMITS, silenceMs: 0 })
    this.#server.on('upgrade', ({ url }, socket) => void this.#upgrade(url, socket))
  }

  /** Recorded steps that were dropped because a reader was too slow. */
  get lostSteps(): number {
    return this.#lostSteps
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
      throw new FlanneletteError('usage', message, { remedy: 'choose another with --api-socket', cause: error })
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
    const stream = (await unixSockets()).UnixStream.duplicate(descriptorOf(socket))
    socket.destroy()
    if (typeof stream === 'object') onTakeover(stream)
  }

  #answer(url: URL, response: ServerResponse): void {
    const { status } = this.#options
    if (url.pathname === '/status') sendJson(response, status())
    else if (url.pathname === '/counters') sendJson(response, status().counters)
    else if (url.pathname === '/health') sendJson(response, status().health)
    else if (url.pathname === '/trace') this.#trace(url.searchParams.get('steps'), response)
    else refuse(response, 404, 'not found; the paths are /status, /counters, /health and /trace?steps=N')
  }

  #trace(wanted: string | null, response: ServerResponse): void {
    const tracer = this.#options.tracer()
    const steps = Number(wanted ?? DEFAULT_STEPS)
    if (tracer === null) {
      refuse(response, 409, 'the kernel dataplane has no steps to trace')
    } else if (!tracer.isStarted) {
      refuse(response, 409, 'the node has not started to forward')
    } else if (!Number.isInteger(steps) || steps < 1 || steps > MAX_STEPS) {
      refuse(response, 400, `steps must be an integer from 1 to ${MAX_STEPS}`)
    } else {
      this.#stream(tracer, steps, response)
    }
  }

  #stream(tracer: Tracer, steps: number, response: ServerResponse): void {
    let left = steps
    response.writeHead(200, { 'content-type': 'application/jsonl' })
    response.flushHeaders()
    response.on('close', () => {
      if (left > 0) tracer.trace(0, null)
    })
    tracer.trace(steps, (recorded) => {
      left -= recorded.length
      if (response.writableLength > MAX_BACKLOG_BYTES) this.#lostSteps += recorded.length
      else for (const step of recorded) response.write(`${stepToLine(step)}\n`)
      if (left <= 0) response.end()
    })
  }
}

/** Sets the mode by the umask: with a later chmod, another user could connect in between. @throws Error */
async function bind(path: string): Promise<number> {
  const { bindUnixSocket } = await unixSockets()
  if (Buffer.byteLength(path) > MAX_PATH_BYTES) throw new Error(`longer than ${MAX_PATH_BYTES} bytes`)
  refuseForeignFile(path, 'socket')
  if (await isInUse(path)) throw new Error('another process uses it')
  removeOwnFile(path, 'socket')
  const before = process.umask(0o177)
  const fd = bindUnixSocket(path)
  process.umask(before)
  if (fd < 0) throw new Error(getSystemErrorMap().get(fd)?.join(': '))
  return fd
}

/** The socket of a process that has ended refuses connections, unix(7). */
async function isInUse(path: string): Promise<boolean> {
  if (kindAt(path) === null) return false
  const socket = connect(path)
  try {
    await once(socket, 'connect')
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED'
  } finally {
    socket.destroy()
  }
}

function sendJson(response: ServerResponse, body: unknown): void {
  response.writeHead(200, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
}

function refuse(response: ServerResponse, status: number, why: string): void {
  response.writeHead(status, PLAIN_TEXT).end(`${why}\n`)
}
