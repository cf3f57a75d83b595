// Common part of the daemon's two HTTP servers (probes, local socket): no request, and no client that stops reading, may
// end the daemon or fill its memory.

import { createServer, type Server, type ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'

export const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

/** Interval at which slow clients are checked, milliseconds. */
const CHECK_MS = 2000
/** Time for the last requests of a daemon that leaves its listeners to another one, milliseconds. */
const DRAIN_MS = 500

export interface HttpLimits {
  /** Longest time in which a request must be received, milliseconds. */
  readonly requestMs: number
  /** A client that reads nothing of its answer for so many milliseconds is disconnected; 0: never. */
  readonly silenceMs: number
  /** Largest number of clients at one time: file descriptors must be left for the daemon. */
  readonly connections: number
}

export const HTTP_LIMITS: HttpLimits = { requestMs: 10_000, silenceMs: 10_000, connections: 500 }

/** Answers a request by its URL, for any method. An exception is answered with status 500. */
export type Answer = (url: URL, response: ServerResponse) => void | Promise<void>

/** A server that does not listen yet. */
export function createHttpServer(answer: Answer, limits: HttpLimits = HTTP_LIMITS): Server {
  const connectionsCheckingInterval = Math.min(CHECK_MS, limits.requestMs)
  const server = createServer({ connectionsCheckingInterval }, (request, response) => {
    request.resume()
    const url = urlOf(request.url)
    if (url === null) {
      response.writeHead(400, PLAIN_TEXT).end('invalid path\n')
      return
    }
    // Wrapped in a promise, which handles synchronous and asynchronous exceptions in one place.
    new Promise((resolve) => resolve(answer(url, response))).catch((error: Error) => fail(response, error))
  })
  server.headersTimeout = limits.requestMs
  server.requestTimeout = limits.requestMs
  server.timeout = limits.silenceMs
  server.maxConnections = limits.connections
  // Errors of a listening server: a client could not be accepted, as no file descriptor was left.
  server.on('error', () => {})
  return server
}

/** `null` for an invalid path, such as `//`, which Node's HTTP parser accepts. */
function urlOf(target = '/'): URL | null {
  try {
    return new URL(target, 'http://localhost')
  } catch {
    return null
  }
}

function fail(response: ServerResponse, error: Error): void {
  if (response.headersSent) response.destroy()
  else response.writeHead(500, PLAIN_TEXT).end(`${error.message}\n`)
}

/** Accepts no more clients. Resolves when the accepted ones have their answers; after DRAIN_MS they are disconnected. */
export async function drainServer(server: Server): Promise<void> {
  const limit = setTimeout(() => server.closeAllConnections(), DRAIN_MS)
  await new Promise((resolve) => server.close(resolve))
  clearTimeout(limit)
}

/** Returns the file descriptor of a listening server or a connection, for which Node has no documented API. */
export function descriptorOf(open: Server | Duplex): number {
  return (open as unknown as { _handle: { fd: number } | null })._handle?.fd ?? -1
}
