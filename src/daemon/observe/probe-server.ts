// HTTP server of a node: /healthz and /readyz as flannel answers them, and /metrics. Any method is accepted. The status
// code is for programs; the body lists failed checks, all checks with ?verbose, JSON with ?format=json. Any Host
// header is accepted, because Prometheus and load balancers send the DNS name of their target.

import { once } from 'node:events'
import type { Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { FlanneletteError } from '../../base/errors.ts'
import { createHttpServer, descriptorOf, drainServer, PLAIN_TEXT } from '../../base/http-server.ts'
import { SharedDescriptors } from '../../base/shared-descriptors.ts'
import type { ListenAddress } from '../../config/options.ts'
import type { Health } from '../../model/status/daemon-status.ts'

export interface Listener extends ListenAddress {
  /** Whether this listener serves /metrics. */
  readonly metrics: boolean
}

/** Health and metrics share a listener when they have the same address. Empty when both are off. */
export function listenersOf(health: ListenAddress | null, metrics: ListenAddress | null): Listener[] {
  if (metrics === null) return health === null ? [] : [{ ...health, metrics: false }]
  const isShared = health?.host === metrics.host && health.port === metrics.port
  const first = health === null || isShared ? [] : [{ ...health, metrics: false }]
  return [...first, { ...metrics, metrics: true }]
}

export interface ProbeOptions {
  readonly listeners: readonly Listener[]
  readonly health: () => Health
  readonly metrics: () => Promise<{ readonly type: string; readonly text: string }>
  /** If given, a port that another process uses does not fail the start: it is reported once, and opened when it is free. */
  readonly onBusy?: (error: FlanneletteError) => void
}

/** Interval at which a port that is in use is tried again, milliseconds. */
const RETRY_MS = 500

export class ProbeServer {
  readonly #options: ProbeOptions
  readonly #servers: Server[] = []
  #isClosed = false

  constructor(options: ProbeOptions) {
    this.#options = options
  }

  /** Listens on all addresses. @throws FlanneletteError `port-busy` when one of them is in use */
  async start(shared = new SharedDescriptors()): Promise<void> {
    for (const listener of this.#options.listeners) {
      const server = createHttpServer((url, response) => this.#response(listener, url, response))
      this.#servers.push(server)
      const name = `tcp ${listener.host} ${listener.port}`
      shared.offer(name, () => (server.listening ? [descriptorOf(server)] : []))
      await listen(server, listener, shared.take(name)).catch((error: FlanneletteError) => {
        const { onBusy } = this.#options
        if (onBusy === undefined || (error.cause as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
        onBusy(error)
        this.#listenLater(server, listener)
      })
    }
  }

  #listenLater(server: Server, listener: Listener): void {
    const retry = () => {
      if (!this.#isClosed) listen(server, listener, []).catch(() => this.#listenLater(server, listener))
    }
    setTimeout(retry, RETRY_MS).unref()
  }

  /** Ports in the order of the options: port 0 asks for any free port. */
  get ports(): number[] {
    return this.#servers.map((server) => (server.address() as AddressInfo).port)
  }

  /** Leaves the listeners to another daemon. */
  async drain(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#servers.map(drainServer))
  }

  stop(): void {
    this.#isClosed = true
    for (const server of this.#servers) {
      server.close()
      server.closeAllConnections()
    }
  }

  async #response(listener: Listener, url: URL, response: ServerResponse): Promise<void> {
    if (url.pathname === '/healthz') {
      const health = this.#options.health()
      sendHealth(url, response, health.live, health.live ? 'flanneld is running' : 'flanneld is stuck', health)
    } else if (url.pathname === '/readyz') {
      const health = this.#options.health()
      sendHealth(url, response, health.ready, health.ready ? 'flanneld is ready' : 'flanneld is not ready yet', health)
    } else if (url.pathname === '/metrics' && listener.metrics) {
      const { type, text } = await this.#options.metrics()
      response.writeHead(200, { 'content-type': type }).end(text)
    } else {
      const paths = listener.metrics ? '/healthz, /readyz and /metrics' : '/healthz and /readyz'
      response.writeHead(404, PLAIN_TEXT).end(`not found; the paths are ${paths}\n`)
    }
  }
}

/** The first line is flannel's, for programs that read it. /readyz of a degraded node says why, also with 200. */
function sendHealth(url: URL, response: ServerResponse, good: boolean, summary: string, health: Health): void {
  const status = good ? 200 : 503
  if (url.searchParams.get('format') === 'json') {
    const body = `${JSON.stringify({ status: summary, ...health })}\n`
    response.writeHead(status, { 'content-type': 'application/json' }).end(body)
    return
  }
  const isVerbose = url.searchParams.has('verbose')
  const checks = health.checks.filter(({ ok }) => isVerbose || !(good || ok))
  const lines = checks.map(({ name, ok, about }) => `[${ok ? '+' : '-'}] ${name}: ${about}\n`)
  const notes = isVerbose || !good || url.pathname === '/readyz' ? health.notes.map((note) => `[!] ${note}\n`) : []
  response.writeHead(status, PLAIN_TEXT).end([`${summary}\n`, ...lines, ...notes].join(''))
}

/**
 * Go, and so flanneld, serves both families on either wildcard address. Node clears IPV6_V6ONLY on a socket for `::`; a
 * kernel without IPv6 refuses that socket.
 */
const WILDCARDS = ['::', '0.0.0.0']

async function listen(server: Server, { host, port }: ListenAddress, [fd]: readonly number[]): Promise<void> {
  const hosts = WILDCARDS.includes(host) ? WILDCARDS : [host]
  let cause: Error | undefined
  for (const address of fd === undefined ? hosts.map((one) => ({ host: one, port })) : [{ fd }]) {
    try {
      return void (await once(server.listen(address), 'listening'))
    } catch (error) {
      cause = error as Error
    }
  }
  const remedy = 'Choose a different address or port with --healthz-ip, --healthz-port or --metrics-address.'
  throw new FlanneletteError('port-busy', `cannot listen on ${host}:${port}: ${cause?.message}`, { remedy, cause })
}
