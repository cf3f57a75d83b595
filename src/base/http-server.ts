// Common part of the HTTP servers (probes, local socket, web page): no request, and no client that stops reading, may
// end the daemon, fill its memory, or lock out other clients.
import { createServer, type Server, type ServerResponse } from 'node:http'
import { isIP, type Socket } from 'node:net'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { inOneLine } from './errors.ts'
import { orNull } from './or-null.ts'

export const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

/** Node's periodic check for slow clients would wake an idle daemon, and cannot be turned off. This is 25 days. */
const NO_CHECK_MS = 2 ** 31 - 1
/** Time for the last requests of a daemon that leaves its listeners to another one, milliseconds. */
const DRAIN_MS = 500
const REQUEST_TIMEOUT = 'HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n'

export interface HttpLimits {
  /** Longest time in which a request must be received, milliseconds; 0: no limit. */
  readonly requestMs: number
  /** A client that reads nothing of its response for so many milliseconds is disconnected; 0: never. */
  readonly silenceMs: number
  /** Most connections from loopback, and as many from all other addresses: the daemon needs file descriptors, too. */
  readonly connections: number
  /** Most bytes of a request's path and headers; Node's 16 KiB by default. */
  readonly headerBytes?: number
}

export const HTTP_LIMITS: HttpLimits = { requestMs: 10_000, silenceMs: 10_000, connections: 250 }

/** Answers a request by its URL, for any method. An exception is answered with status 500. */
export type RequestHandler = (url: URL, response: ServerResponse) => void | Promise<void>

/** A server that does not listen yet. It emits `invalidPath` for a request that does not reach `answer`. */
export function createHttpServer(answer: RequestHandler, limits: HttpLimits = HTTP_LIMITS): Server {
  const server = createServer(
    // `answer` checks the Host header: Node would refuse without a reason.
    { connectionsCheckingInterval: NO_CHECK_MS, maxHeaderSize: limits.headerBytes, requireHostHeader: false },
    (request, response) => {
      request.resume()
      const url = urlOf(request.url)
      if (url === null) {
        server.emit('invalidPath')
        response.writeHead(400, PLAIN_TEXT).end('invalid path\n')
        return
      }
      // Wrapped in a promise, which handles synchronous and asynchronous exceptions in one place.
      new Promise((resolve) => resolve(answer(url, response))).catch((error: Error) => fail(response, error))
    },
  )
  server.headersTimeout = 0
  server.requestTimeout = 0
  if (limits.requestMs > 0) {
    limitRequestTime(server, limits.requestMs, (socket) => {
      socket.write(REQUEST_TIMEOUT)
      socket.destroy()
    })
  }
  server.timeout = limits.silenceMs
  shareConnections(server, limits.connections)
  // Errors of a listening server: a client could not be accepted, as no file descriptor was left.
  server.on('error', () => {})
  return server
}

/** Gives each connection `requestMs` for its next request. `refuse` ends one on which that request has begun. */
export function limitRequestTime(server: Server, requestMs: number, refuse: (socket: Socket) => void): void {
  const timers = new WeakMap<Socket, NodeJS.Timeout>()
  const cancel = (socket: Socket) => clearTimeout(timers.get(socket))
  const awaitRequest = (socket: Socket) => {
    cancel(socket)
    if (!socket.writable) return
    const { bytesRead } = socket
    // Browsers hold spare connections, on which no request has begun.
    const expire = () => (socket.bytesRead > bytesRead ? refuse(socket) : socket.destroy())
    timers.set(socket, setTimeout(expire, requestMs))
  }
  server.on('connection', (socket) => awaitRequest(socket.on('close', () => cancel(socket))))
  server.on('request', ({ socket }, response) => {
    cancel(socket)
    response.on('finish', () => awaitRequest(socket))
  })
}

/** Matches loopback addresses, also as a socket on `::` reports those of IPv4. */
const LOOPBACK = /^(::1$|(::ffff:)?127\.)/

/**
 * Accepts every new connection. Above the limit, the address with the most connections loses its oldest idle one, or its
 * oldest if all are being answered. Loopback has a separate pool, so that remote clients cannot displace a local probe.
 */
function shareConnections(server: Server, limit: number): void {
  // Each pool has the client address of its connections, oldest first.
  const pools = { loopback: new Map<Socket, string>(), remote: new Map<Socket, string>() }
  const answering = new WeakSet<Socket>()
  server.on('request', ({ socket }, response) => {
    answering.add(socket)
    response.on('close', () => answering.delete(socket))
  })
  server.on('connection', (socket) => {
    const client = socket.remoteAddress ?? ''
    const pool = LOOPBACK.test(client) ? pools.loopback : pools.remote
    if (pool.size >= limit) {
      const candidates = largestShare(pool)
      const evicted = candidates.find((one) => !answering.has(one)) ?? candidates[0]!
      pool.delete(evicted)
      evicted.destroy()
    }
    pool.set(socket, client)
    socket.on('close', () => pool.delete(socket))
  })
}

/** Returns the connections of the client that has most, oldest first. */
function largestShare(pool: ReadonlyMap<Socket, string>): Socket[] {
  const shares = new Map<string, Socket[]>()
  for (const [socket, client] of pool) {
    const share = shares.get(client) ?? []
    shares.set(client, share)
    share.push(socket)
  }
  return [...shares.values()].reduce((largest, share) => (share.length > largest.length ? share : largest))
}

/** `null` for an invalid path, such as `//`, which Node's HTTP parser accepts. */
function urlOf(target = '/'): URL | null {
  return orNull(() => new URL(target, 'http://localhost'))
}

/**
 * Prevents DNS rebinding: a web page whose name resolves to this host sends that name. An IP address cannot be rebound,
 * and a client without the header, such as a load balancer with HTTP/1.0, is not a browser.
 */
export function isAllowedHost(header: string | undefined, allowed: readonly string[]): boolean {
  if (header === undefined || header === '') return true
  const [, bracketed, plain] = /^(?:\[(.+)\]|([^:]+?)\.?)(?::\d*)?$/.exec(header.toLowerCase()) ?? []
  const name = bracketed ?? plain ?? ''
  return isIP(name) !== 0 || ['localhost', hostname().toLowerCase(), ...allowed].includes(name)
}

export function refuseRequest(response: ServerResponse, status: number, why: string): void {
  response.writeHead(status, PLAIN_TEXT).end(`${why}\n`)
}

function fail(response: ServerResponse, error: Error): void {
  if (response.headersSent) response.destroy()
  else response.writeHead(500, PLAIN_TEXT).end(`${inOneLine(error)}\n`)
}

/** Accepts no more clients. Resolves when the accepted ones have their responses; after DRAIN_MS they are disconnected. */
export async function drainServer(server: Server): Promise<void> {
  const limit = setTimeout(() => server.closeAllConnections(), DRAIN_MS)
  await new Promise((resolve) => server.close(resolve))
  clearTimeout(limit)
}

/** Returns the file descriptor of a listening server or a connection, for which Node has no documented API. */
export function descriptorOf(open: Server | Duplex): number {
  return (open as unknown as { _handle: { fd: number } | null })._handle?.fd ?? -1
}
