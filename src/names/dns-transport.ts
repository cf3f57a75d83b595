// Sends one DNS message to one server, over UDP or TCP (RFC 1035 §4.2). A pending query does not delay the exit of the process.
import { createSocket, type SocketType } from 'node:dgram'
import { connect, isIPv6, type Socket } from 'node:net'

export const DNS_PORT = 53
/**
 * Where the name service listens; its rules make that appear as port 53. Only root can bind a port below 1024, so no other user
 * gets the queries while the service is away.
 */
export const SERVICE_PORT = 453
/** The queries of the host's own programs are diverted to these addresses. */
export const LOOPBACK_ADDRESSES = ['127.0.0.1', '::1'] as const
export const DNS_HEADER_BYTES = 12
const LENGTH_BYTES = 2

/** Resolves with the response; `null` if the kernel reports that none will come, or when the signal aborts. */
export type Exchange = (query: Buffer, server: string, signal: AbortSignal, source?: string) => Promise<Buffer | null>

export const socketTypeOf = (address: string): SocketType => (isIPv6(address) ? 'udp6' : 'udp4')

function isResponseTo(query: Buffer, message: Buffer): boolean {
  return message.length >= DNS_HEADER_BYTES && message.readUInt16BE() === query.readUInt16BE()
}

/** Each query has its own socket, and so a random port. A connected socket also learns of a closed port. */
export const exchangeOverUdp: Exchange = (query, server, signal, source) =>
  new Promise((resolve) => {
    const socket = createSocket({ type: socketTypeOf(server), signal }).unref()
    socket.on('message', (message) => {
      if (isResponseTo(query, message)) resolve(message)
    })
    socket.on('error', () => resolve(null))
    socket.on('close', () => resolve(null))
    socket.on('connect', () => socket.send(query, (error) => error && resolve(null)))
    socket.bind({ address: source }, () => socket.connect(DNS_PORT, server))
  })

export const exchangeOverTcp: Exchange = (query, server, signal, source) =>
  new Promise((resolve) => {
    const socket = connect({ port: DNS_PORT, host: server, localAddress: source, signal }).unref()
    onFramedMessages(socket, (message) => {
      if (isResponseTo(query, message)) resolve(message)
    })
    socket.on('error', () => resolve(null))
    socket.on('close', () => resolve(null))
    socket.write(withLengthPrefix(query))
  })

export function withLengthPrefix(message: Buffer): Buffer {
  const length = Buffer.alloc(LENGTH_BYTES)
  length.writeUInt16BE(message.length)
  return Buffer.concat([length, message])
}

export function onFramedMessages(socket: Socket, onMessage: (message: Buffer) => void): void {
  let pending = Buffer.alloc(0)
  socket.on('data', (chunk: Buffer) => {
    pending = Buffer.concat([pending, chunk])
    while (pending.length >= LENGTH_BYTES) {
      const end = LENGTH_BYTES + pending.readUInt16BE()
      if (pending.length < end) return
      onMessage(pending.subarray(LENGTH_BYTES, end))
      pending = pending.subarray(end)
    }
  })
}
