// The npm package raw-socket: optional and native, so that it may be missing, not built, or built for another Node. It
// works on libuv's default loop only: on another thread than the main thread it kills the process by a signal.
import { createRequire } from 'node:module'
import { isMainThread } from 'node:worker_threads'
import { RECVERR, SOL_SOCKET } from '../linux/socket-constants.ts'

const PACKAGE = 'raw-socket'
/** raw(7): packets are sent with their IP header; nothing is received. */
const IPPROTO_RAW = 255
/** Values of the package's constants. */
const ADDRESS_FAMILY = { 4: 1, 6: 2 } as const
const SO_SNDBUFFORCE = 32
/** As for the other sockets, so that a send seldom has to wait. */
const SEND_BUFFER_BYTES = 16 * 1024 * 1024

/**
 * The part of the package's socket that is used. `onSendReady` is its event handler: it sends the next request at once.
 */
export interface RawSender {
  send(buffer: Buffer, offset: number, length: number, address: string, done: (error: Error | null) => void): void
  onSendReady(): void
  pauseRecv(): void
  setOption(level: number, option: number, value: number): void
  close(): void
}

interface RawPackage {
  createSocket(options: { readonly protocol: number; readonly addressFamily: number }): RawSender
}

/**
 * The reason for which there is no raw socket: the package or its native part is `missing`, or the kernel `refused` the
 * socket.
 */
export interface RawFailure {
  readonly kind: 'missing' | 'refused'
  readonly why: string
}

/** Loads the package and opens a socket that sends whole packets of that family. */
export function openRawSender(family: 4 | 6 = 4): RawSender | RawFailure {
  if (!isMainThread) throw new Error('raw-socket works on the main thread only')
  let loaded: RawPackage
  try {
    loaded = createRequire(import.meta.url)(PACKAGE) as RawPackage
  } catch (error) {
    return { kind: 'missing', why: firstLine(error) }
  }
  try {
    const sender = loaded.createSocket({ protocol: IPPROTO_RAW, addressFamily: ADDRESS_FAMILY[family] })
    sender.pauseRecv()
    enlarge(sender)
    reportQueueDrops(sender, family)
    return sender
  } catch (error) {
    return { kind: 'refused', why: firstLine(error) }
  }
}

/** Without CAP_NET_ADMIN the buffer keeps the kernel's size, and sends wait more often. */
function enlarge(sender: RawSender): void {
  try {
    sender.setOption(SOL_SOCKET, SO_SNDBUFFORCE, SEND_BUFFER_BYTES)
  } catch {
    // Only speed depends on it.
  }
}

/**
 * Sets IP_RECVERR again (see send-errors.ts), which also empties the error queue. No ICMP error matches this socket, but a
 * send that is too large queues an error, for which the package would close the socket.
 */
export function reportQueueDrops(sender: RawSender, family: 4 | 6): void {
  for (const value of [0, 1]) sender.setOption(RECVERR[family].level, RECVERR[family].name, value)
}

/** Checks that the raw driver can work here by opening a socket and closing it; returns the failure or `null`. */
export function rawFailure(): RawFailure | null {
  const sender = openRawSender()
  if ('kind' in sender) return sender
  sender.close()
  return null
}

function firstLine(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).split('\n')[0]!
}
