// Checked traffic between a peer and the pod of a card host. Emulation distorts rates, so only the bytes count: a lost
// datagram is sent again, and a time limit only catches a path that has stopped.
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { connectFrom, NamespaceSocket } from '../../host/namespace-socket.ts'
import type { Path } from './card-host.ts'

/** These are set in pod-traffic.mjs. */
const ECHO_PORT = 7000
const SEGMENTS_PORT = 7001
const SEGMENT_BYTES = 1200
const SEGMENTS = 20

const STALL_LIMIT_MS = 120_000
const RESEND_MS = 1000
const STREAM_BYTES = 2 * 2 ** 20
const CHUNK_BYTES = 64 * 2 ** 10
/** How much of a stream may be on its way. It is enough for full batches in both directions. */
const WINDOW_BYTES = 8 * CHUNK_BYTES

interface Datagrams {
  readonly name: string
  readonly bytes: number
  readonly count: number
  readonly port: number
  /** How many copies of each datagram the pod returns. */
  readonly copies: number
}

const ECHOED = { port: ECHO_PORT, copies: 1 }
const DATAGRAMS: readonly Datagrams[] = [
  { name: 'small UDP', bytes: 9, count: 50, ...ECHOED },
  { name: 'full-sized UDP', bytes: 1422, count: 40, ...ECHOED },
  { name: 'fragmented UDP', bytes: 20_000, count: 4, ...ECHOED },
  { name: 'segmented UDP', bytes: SEGMENT_BYTES, count: 3, port: SEGMENTS_PORT, copies: SEGMENTS },
]

/** Sends each kind of traffic. Returns the first thing that went wrong, or `null`. Call inside a test. */
export async function trafficFault(path: Path): Promise<string | null> {
  let fault = await streamFault(path)
  for (const datagrams of DATAGRAMS) fault ??= await datagramFault(path, datagrams)
  return fault
}

/** Has the pod echo one TCP stream, which continues for as long as `isHeld` returns true. Returns what went wrong, or `null`. */
export async function streamFault({ namespace, podAddress }: Path, isHeld = () => false): Promise<string | null> {
  const socket = connectFrom(namespace, [podAddress, ECHO_PORT])
  socket.setTimeout(STALL_LIMIT_MS, () => socket.destroy(new Error('stalled')))
  let awaited = Buffer.alloc(0)
  let echoedBytes = 0
  const fillWindow = () => {
    while (awaited.length < WINDOW_BYTES && (echoedBytes + awaited.length < STREAM_BYTES || isHeld())) {
      const chunk = randomBytes(CHUNK_BYTES)
      awaited = Buffer.concat([awaited, chunk])
      socket.write(chunk)
    }
  }
  try {
    fillWindow()
    for await (const echo of socket as AsyncIterable<Buffer>) {
      if (!echo.equals(awaited.subarray(0, echo.length))) return `TCP: damaged after ${echoedBytes} bytes`
      awaited = awaited.subarray(echo.length)
      echoedBytes += echo.length
      fillWindow()
      if (awaited.length === 0) return null
    }
    return `TCP: closed after ${echoedBytes} bytes`
  } catch (error) {
    return `TCP: ${(error as Error).message} after ${echoedBytes} bytes`
  } finally {
    socket.destroy()
  }
}

async function datagramFault({ namespace, podAddress }: Path, datagrams: Datagrams): Promise<string | null> {
  const { name, bytes, count, port, copies } = datagrams
  const socket = NamespaceSocket.udp(namespace, { to: [podAddress, port] })
  const missingCopies = new Map(Array.from({ length: count }, () => [randomBytes(bytes).toString('hex'), copies]))
  const unanswered = () => [...missingCopies].flatMap(([content, missing]) => (missing > 0 ? content : []))
  const deadline = performance.now() + STALL_LIMIT_MS
  let resendAt = 0
  while (unanswered().length > 0) {
    if (performance.now() > deadline) return `${name}: ${unanswered().length} of ${count} datagrams never came back`
    if (performance.now() > resendAt) {
      for (const content of unanswered()) await socket.write(Buffer.from(content, 'hex'))
      resendAt = performance.now() + RESEND_MS
    }
    await pause(20)
    for (let echo = socket.read(); echo !== null; echo = socket.read()) {
      const content = Buffer.from(echo).toString('hex')
      const missing = missingCopies.get(content)
      if (missing === undefined) return `${name}: a datagram came back damaged, with ${echo.length} bytes`
      missingCopies.set(content, missing - 1)
    }
  }
  return null
}
