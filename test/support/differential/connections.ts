// TCP connections from the client's pod to an echo server in the server's pod. Each compares the bytes that come back.
import { randomBytes } from 'node:crypto'
import { createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { connectFrom, inNetwork } from '../host/namespace-socket.ts'
import { until } from '../until.ts'
import type { Network } from './network.ts'
import { emptyOutcome, type Outcome } from './outcome.ts'

const POLL_MS = 50
const STEADY_CLIENTS = 4
const STEADY_REQUEST_BYTES = 4000
const STEADY_PAUSE_MS = 20
const IDLE_CLIENTS = 20
const IDLE_REQUEST_BYTES = 100
export const KEEPALIVE_MS = 1000

interface Load {
  readonly connections: number
  /** Of each connection. A request waits for the response to the previous one. */
  readonly requests: number
  readonly requestBytes: number
  /** Default: the address of the server's pod. */
  readonly target?: string
  /** The open connections fail when none has received a byte for so long. */
  readonly stallLimitMs?: number | undefined
}

export async function runConnections(network: Network, load: Load): Promise<Outcome> {
  const { connections, requests, requestBytes, target = network.target, stallLimitMs } = load
  const outcome = { ...emptyOutcome('connections'), sent: connections }
  const port = network.unusedPort()
  const stopServer = startEchoServer(network.server.pod, port)
  const bytes = requests * requestBytes
  const noise = randomBytes(bytes + connections)
  const clients = Array.from({ length: connections }, () => connectFrom(network.client.pod, [target, port]))
  for (const [index, client] of clients.entries())
    sendRequests(client, noise.subarray(index, index + bytes), requestBytes, outcome)

  await closeWhenStalled(clients, stallLimitMs)
  stopServer()
  return outcome
}

/**
 * Opens connections that keep sending requests, and resolves when each has a response. After the call of the returned function,
 * each must complete one more request.
 */
export async function startSteadyClients(network: Network, stallLimitMs?: number): Promise<() => Promise<Outcome>> {
  const outcome = { ...emptyOutcome('connections'), sent: STEADY_CLIENTS }
  const port = network.unusedPort()
  onTestFinished(startEchoServer(network.server.pod, port))
  const clients = Array.from({ length: STEADY_CLIENTS }, () => connectFrom(network.client.pod, [network.target, port]))
  const request = randomBytes(STEADY_REQUEST_BYTES)
  let isFinishing = false
  for (const client of clients) {
    let isLastSent = false
    onTestFinished(() => void client.destroy())
    client.setNoDelay()
    client.on('error', () => client.destroy())
    client.resume()
    network.repeat(STEADY_PAUSE_MS, () => {
      if (isLastSent || client.destroyed || client.bytesRead < client.bytesWritten) return
      isLastSent = isFinishing
      if (isFinishing) sendRequests(client, request, request.length, outcome)
      else client.write(request)
    })
  }
  await until(() => clients.every((client) => client.bytesRead > 0), {
    what: 'the first responses',
    limitMs: 60_000,
    intervalMs: POLL_MS,
  })
  return async () => {
    isFinishing = true
    await closeWhenStalled(clients, stallLimitMs)
    return outcome
  }
}

/** Opens connections, leaves them idle while `whileIdle` runs, and then sends one more request on each. */
export async function runIdleConnections(
  network: Network,
  whileIdle: () => Promise<void>,
  stallLimitMs?: number,
): Promise<Outcome> {
  const outcome = { ...emptyOutcome('connections'), sent: IDLE_CLIENTS }
  const port = network.unusedPort()
  onTestFinished(startEchoServer(network.server.pod, port))
  const clients = Array.from({ length: IDLE_CLIENTS }, () => connectFrom(network.client.pod, [network.target, port]))
  const request = randomBytes(IDLE_REQUEST_BYTES)
  for (const client of clients) {
    onTestFinished(() => void client.destroy())
    client.on('error', () => client.destroy())
    client.setKeepAlive(true, KEEPALIVE_MS).resume().write(request)
  }
  await until(() => clients.every((client) => client.destroyed || client.bytesRead === request.length), {
    what: 'the first responses',
    limitMs: 60_000,
    intervalMs: POLL_MS,
  })
  await whileIdle()
  for (const client of clients) sendRequests(client, request, request.length, outcome)
  await closeWhenStalled(clients, stallLimitMs)
  return outcome
}

/** Waits until the connections have ended, and ends them if none receives a byte within the limit. */
async function closeWhenStalled(clients: readonly Socket[], stallLimitMs = 30_000): Promise<void> {
  const receivedBytes = () => clients.reduce((sum, client) => sum + client.bytesRead, 0)
  let stalledMs = 0
  while (stalledMs < stallLimitMs && clients.some((client) => !client.destroyed)) {
    const before = receivedBytes()
    await pause(POLL_MS)
    stalledMs = receivedBytes() === before ? stalledMs + POLL_MS : 0
  }
  for (const client of clients) client.destroy()
}

/** Destroys the socket when the connection has succeeded or failed. */
function sendRequests(socket: Socket, content: Buffer, requestBytes: number, outcome: Outcome): void {
  let received = 0
  const sendNext = () => socket.write(content.subarray(received, received + requestBytes))
  socket.setNoDelay()
  socket.on('error', () => socket.destroy())
  socket.on('data', (chunk: Buffer) => {
    const expected = content.subarray(received, received + chunk.length)
    received += chunk.length
    if (!chunk.equals(expected)) {
      outcome.damaged += 1
      socket.destroy()
    } else if (received === content.length) {
      outcome.delivered += 1
      socket.destroy()
    } else if (received % requestBytes === 0) sendNext()
  })
  sendNext()
}

/** Returns the function that stops it. */
function startEchoServer(namespace: string, port: number): () => void {
  const sockets: Socket[] = []
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.push(socket)
    socket.on('error', () => socket.destroy())
    socket.pipe(socket)
  })
  // Without a host name, Node opens the socket before `listen` returns.
  inNetwork(namespace, () => server.listen(port))
  return () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
}
