// The underlay socket of the raw driver: builds outer IP (outer-header.ts) and UDP headers and sends them through the npm
// package raw-socket (raw(7), IPPROTO_RAW). An ordinary UDP socket on the service port receives, and sends datagrams that
// need outer fragments. Slower than the other drivers: a call, a copy and a callback for each packet.
//
// `raw` takes its source ports from the whole local port range, or with `--source-ports 1` uses the tunnel's own port. It receives
// on an ordinary UDP socket, because without one the kernel would answer "port unreachable".
import {
  EACCES,
  EAGAIN,
  EHOSTUNREACH,
  EINVAL,
  EIO,
  EMSGSIZE,
  ENETDOWN,
  ENETUNREACH,
  ENOBUFS,
  EPERM,
} from '../../driver/errno.ts'
import type { ReceiveSlots } from '../../driver/receive-slots.ts'
import { MAX_DATAGRAM_BYTES, SendBatch } from '../../driver/send-batch.ts'
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import type { UnderlaySocket } from '../../driver/underlay-socket.ts'
import { complementUdp, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as udp from '../../wire/udp.ts'
import { Ipv4OuterHeader, Ipv6OuterHeader, type OuterHeader } from './outer-header.ts'
import { type RawSender, reportQueueDrops } from './raw-package.ts'

const MAX_HEADER_BYTES = ipv6.HEADER_LEN + udp.HEADER_LEN
/** Tries of a send without room, a millisecond apart: the other sockets wait 10 ms too. */
const ROOM_TRIES = 10
/** Pauses of all sends together until {@link RawSocket.tryAgain}: the thread serves other events as well. */
const MAX_PAUSES = 50

/** The package reports errors as the text of strerror(3). */
const ERRNOS = new Map<string, number>([
  ['Operation not permitted', EPERM],
  ['Permission denied', EACCES],
  ['Resource temporarily unavailable', EAGAIN],
  ['Invalid argument', EINVAL],
  ['Message too long', EMSGSIZE],
  ['Network is down', ENETDOWN],
  ['Network is unreachable', ENETUNREACH],
  ['No buffer space available', ENOBUFS],
  ['No route to host', EHOSTUNREACH],
])

interface RawSocketOptions {
  readonly sender: RawSender
  /** Bound to the service port: receives, and sends datagrams that must be fragmented. */
  readonly udpSocket: UnderlaySocket
  /** This node's underlay address. */
  readonly address: number | bigint
  /** Needed for an IPv6 address. */
  readonly addresses?: SocketAddresses | null
  /** First source port. */
  readonly firstPort: number
  /** Source ports that flows are spread over, 1 to 65,535. */
  readonly ports: number
  /** Blocks for a millisecond, after which the kernel may have room. */
  pause(): void
  /** The socket is full; {@link RawSocket.tryAgain} is to be called later. */
  onFull?(): void
}

export class RawSocket implements UnderlaySocket {
  readonly maxSegments = 1
  readonly senders: number
  readonly #memory: PacketMemory
  readonly #options: RawSocketOptions
  readonly #fragmented: SendBatch
  /** Offset at which packets are built. */
  readonly #at: number
  readonly #buffer: Buffer
  readonly #header: OuterHeader
  readonly #headerBytes: number
  /** The source port of each message of the last batch. */
  readonly #sourcePorts: number[] = []
  #errno = 0
  #pausesLeft = MAX_PAUSES
  readonly #done = (error: Error | null): void => {
    this.#errno = error === null ? 0 : (ERRNOS.get(error.message) ?? EIO)
  }

  constructor(memory: PacketMemory, options: RawSocketOptions) {
    this.#memory = memory
    this.#options = options
    this.senders = options.ports
    this.#fragmented = new SendBatch(memory, 1)
    const room = MAX_HEADER_BYTES + MAX_DATAGRAM_BYTES
    this.#at = memory.reserve(room)
    const { buffer, byteOffset } = memory.bytes
    this.#buffer = Buffer.from(buffer, byteOffset + this.#at, room)
    this.#header = headerOf(memory, this.#at, options)
    this.#headerBytes = this.#header.bytes + udp.HEADER_LEN
  }

  /** True if a send had to wait: the device must not be read until {@link tryAgain}. */
  get isFull(): boolean {
    return this.#pausesLeft < MAX_PAUSES
  }

  tryAgain(): void {
    this.#pausesLeft = MAX_PAUSES
  }

  receive(slots: ReceiveSlots): number {
    return this.#options.udpSocket.receive(slots)
  }

  send(batch: SendBatch): void {
    for (let message = 0; message < batch.count; message++) batch.errno[message] = this.#sendOne(batch, message)
  }

  sourcePortOf(_batch: SendBatch, message: number): number {
    return this.#sourcePorts[message]!
  }

  close(): void {
    this.#options.sender.close()
  }

  #sendOne(batch: SendBatch, message: number): number {
    const length = batch.bytes[message]!
    const { firstPort, ports } = this.#options
    this.#sourcePorts[message] = firstPort + (batch.sender[message]! % ports)
    if (length > MAX_DATAGRAM_BYTES) return EMSGSIZE
    const to = batch.peer[message]!
    batch.copy(message, this.#memory.bytes, this.#at + this.#headerBytes)
    this.#header.write(udp.HEADER_LEN + length, to, batch.tos[message]!)
    this.#writeUdp(udp.HEADER_LEN + length, this.#sourcePorts[message], batch.port[message]!)
    const errno = this.#sendPacket(this.#headerBytes + length, this.#header.textOf(to))
    if (errno !== EMSGSIZE) return errno
    reportQueueDrops(this.#options.sender, typeof this.#options.address === 'number' ? 4 : 6)
    return this.#sendFragmented(batch, message)
  }

  /** Sends the packet, with bounded retries. */
  #sendPacket(length: number, address: string): number {
    const { sender } = this.#options
    for (let tries = 1; ; tries++) {
      sender.send(this.#buffer, 0, length, address, this.#done)
      sender.onSendReady()
      const errno = this.#errno
      if (errno !== EAGAIN || tries >= ROOM_TRIES || this.#pausesLeft === 0) return errno
      this.#pause()
    }
  }

  #pause(): void {
    if (!this.isFull) this.#options.onFull?.()
    this.#pausesLeft -= 1
    this.#options.pause()
  }

  #writeUdp(bytes: number, source: number, destination: number): void {
    const { view } = this.#memory
    const at = this.#at + this.#header.bytes
    udp.setPorts(view, at, source, destination)
    udp.setLength(view, at, bytes)
    udp.setChecksum(view, at, 0)
    const pseudo = this.#header.sumAddresses() + ipv4.PROTOCOL_UDP + bytes
    udp.setChecksum(view, at, complementUdp(pseudo + this.#memory.sum(at, bytes)))
  }

  /** A raw socket refuses packets larger than the link's MTU (raw(7)): the kernel fragments those of a UDP socket. */
  #sendFragmented(batch: SendBatch, message: number): number {
    const one = this.#fragmented
    const length = batch.bytes[message]!
    one.clear()
    one.frame(batch.peer[message]!, batch.port[message]!, batch.tos[message]!, length, true)
    one.add(this.#at + this.#headerBytes, length)
    this.#options.udpSocket.send(one)
    this.#sourcePorts[message] = this.#options.udpSocket.sourcePortOf?.(one, 0) ?? 0
    return one.errno[0]!
  }
}

/** @throws Error for an IPv6 address without `addresses` */
function headerOf(memory: PacketMemory, at: number, { address, addresses = null }: RawSocketOptions): OuterHeader {
  if (typeof address === 'number') return new Ipv4OuterHeader(memory, at, address)
  if (addresses === null) throw new Error('a raw socket of IPv6 needs the addresses of peers')
  return new Ipv6OuterHeader(memory, at, address, addresses)
}
