// Reads a socket together with what only recvmsg(2) tells: when a packet has arrived, and which ICMP error a packet of ours has met
// (IP_RECVERR in ip(7)). Nothing here waits.
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { addressIn } from '../../../dataplane/io/linux/message-header.ts'
import { MSG_DONTWAIT, SOL_SOCKET } from '../../../dataplane/io/linux/socket-constants.ts'

const MSG_ERRQUEUE = 0x2000
const CLOCK_REALTIME = 0
const SO_EE_ORIGIN_LOCAL = 1
/** Most messages of one call, so that a flood cannot block the caller. */
const MAX_MESSAGES = 256

// One piece of memory holds a `struct mmsghdr`, its `struct iovec`, the control data, and the start of the packet.
const AT = { controlLength: 40, vector: 64, time: 80, control: 96, packet: 256, end: 384 } as const
/** `struct cmsghdr`. */
const CONTROL = { level: 8, data: 16 } as const
/** `struct sock_extended_err`, and the address of the sender behind it. */
const ERROR = { origin: 4, type: 5, code: 6, info: 8, sender: 16 } as const
const bytes = new Uint8Array(new SharedArrayBuffer(AT.end))
const view = new DataView(bytes.buffer)
const base = libc.addressOf(bytes)
const pointerTo = (offset: number): bigint => BigInt(base + offset)
const EMPTY_MESSAGE = BigUint64Array.of(
  ...[0n, 0n, pointerTo(AT.vector), 1n, pointerTo(AT.control), BigInt(AT.packet - AT.control), 0n, 0n],
  ...[pointerTo(AT.packet), BigInt(AT.end - AT.packet)],
)
const words = new BigUint64Array(bytes.buffer)

export interface SocketError {
  readonly errno: number
  /** The sender of the ICMP message; `null` if this kernel has refused the packet. */
  readonly by: number | bigint | null
  readonly type: number
  readonly code: number
  /** For EMSGSIZE. */
  readonly mtuBytes: number
}

/** Valid until the next message is read. */
export interface SocketMessage {
  /** The start of the packet. For an error, our own packet from its transport header on. */
  readonly packet: DataView
  /** On the clock of {@link wallMs}; needs SO_TIMESTAMP. */
  readonly arrivedMs: number
  readonly error: SocketError | null
}

const packet = new DataView(bytes.buffer, AT.packet)

/** Yields the errors that the socket has queued, and then its packets if `readsPackets`. */
export function* readMessages(fd: number, readsPackets: boolean): Generator<SocketMessage> {
  for (const queue of readsPackets ? [MSG_ERRQUEUE, 0] : [MSG_ERRQUEUE]) {
    for (let count = 0; count < MAX_MESSAGES; count++) {
      words.fill(0n).set(EMPTY_MESSAGE)
      if (libc.recvmmsg(fd, base, 1, queue | MSG_DONTWAIT) <= 0) break
      yield receivedMessage()
    }
  }
}

function receivedMessage(): SocketMessage {
  let arrivedMs = 0
  let error: SocketError | null = null
  const end = AT.control + view.getUint32(AT.controlLength, true)
  for (let at = AT.control; at < end; at += (view.getUint32(at, true) + 7) & ~7) {
    const data = at + CONTROL.data
    if (view.getInt32(at + CONTROL.level, true) === SOL_SOCKET) arrivedMs = timeAt(data, 1000)
    else error = errorAt(data)
  }
  return { packet, arrivedMs, error }
}

function errorAt(at: number): SocketError {
  return {
    errno: view.getUint32(at, true),
    by: view.getUint8(at + ERROR.origin) === SO_EE_ORIGIN_LOCAL ? null : addressIn(bytes.subarray(at + ERROR.sender)),
    type: view.getUint8(at + ERROR.type),
    code: view.getUint8(at + ERROR.code),
    mtuBytes: view.getUint32(at + ERROR.info, true),
  }
}

/** Returns the clock of the kernel's timestamps, with fractions of a millisecond. */
export function wallMs(): number {
  libc.clockGettime(CLOCK_REALTIME, base + AT.time)
  return timeAt(AT.time, 1_000_000)
}

/** Reads a `struct timeval` or `struct timespec`. */
function timeAt(at: number, unitsPerMs: number): number {
  return Number(view.getBigInt64(at, true)) * 1000 + Number(view.getBigInt64(at + 8, true)) / unitsPerMs
}
