// Common part of the daemon's two HTTP servers (probes, local socket): no request, and no client that stops reading, may
// end the daemon or fill its memory.
import { createServer, type Server, type ServerResponse } from 'node:http'

export const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

/** Interval at which slow clients are checked, milliseconds. */
const CHECK_MS = 2000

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
