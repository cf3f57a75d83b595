// TCP connections from the client's pod to an echo server in the server's pod. Each compares the bytes that come back.
import { randomBytes } from 'node:crypto'
import { createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { connectFrom, inNetwork } from '../host/namespace-socket.ts'
import type { Network } from './network.ts'
import { emptyOutcome, type Outcome } from './outcome.ts'

const POLL_MS = 50

interface Load {
  readonly connections: number
  /** Of each connection. A request waits for the response to the previous one. */
  readonly requests: number
  readonly requestBytes: number
  /** Default: the address of the server's pod. */
  readonly target?: string
  /** The open connections fail when none has received a byte for so long. */
  readonly stallLimitMs?: number
}

export async function runConnections(network: Network, load: Load): Promise<Outcome> {
  const { connections, requests, requestBytes, target = network.target, stallLimitMs = 30_000 } = load
  const outcome = { ...emptyOutcome('connections'), sent: connections }
  const port = network.unusedPort()
  const stopServer = startEchoServer(network.server.pod, port)
  const bytes = requests * requestBytes
  const noise = randomBytes(bytes + connections)
  const clients = Array.from({ length: connections }, () => connectFrom(network.client.pod, [target, port]))
  for (const [index, client] of clients.entries())
    sendRequests(client, noise.subarray(index, index + bytes), requestBytes, outcome)

  const receivedBytes = () => clients.reduce((sum, client) => sum + client.bytesRead, 0)
  let stalledMs = 0
  while (stalledMs < stallLimitMs && clients.some((client) => !client.destroyed)) {
    const before = receivedBytes()
    await pause(POLL_MS)
    stalledMs = receivedBytes() === before ? stalledMs + POLL_MS : 0
  }
  for (const client of clients) client.destroy()
  stopServer()
  return outcome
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
