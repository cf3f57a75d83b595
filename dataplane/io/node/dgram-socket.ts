// The underlay socket of the dgram driver: Node's UDP sockets (node:dgram), one datagram a call, on the event loop of the
// thread that opened them. Node allocates for every datagram, completes a send only later, and exposes no control data:
// congestion marks are neither read nor written.
//
// A packet is counted and traced only when its send completes. While 512 datagrams wait for their
// result, the worker stops reading the TUN. Further packets then wait in the kernel's queue, where drops are counted.
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { EINPROGRESS, EIO, EMSGSIZE } from '../../driver/errno.ts'
import type { ReceiveSlots } from '../../driver/receive-slots.ts'
import { MAX_DATAGRAM_BYTES, type SendBatch } from '../../driver/send-batch.ts'
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import type { CompletedSend, UnderlaySocket } from '../../driver/underlay-socket.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { formatIpv4, formatIpv6, parseIpv4, parseIpv6 } from '../../wire/address.ts'
import * as ipv6 from '../../wire/ipv6.ts'

/** Pending sends at which the socket is full, and at which it has room again. */
const MAX_PENDING_SENDS = 512
const FEW_PENDING_SENDS = 128
/** Datagrams that may wait for a receive: far more than libuv reads in one turn (32). */
const MAX_WAITING = 1024

interface DgramSocketOptions {
  /** An open and bound UDP socket, which receives; closed with this object. */
  readonly fd: number
  /** Sockets that send, closed with this object; with none, `fd` sends. */
  readonly senderFds?: readonly number[]
  /** Datagrams lost by the receiving socket's queue, as the kernel counts them. */
  readonly lost?: () => number
  /** For IPv6 sockets. */
  readonly addresses?: SocketAddresses | null
  /** Datagrams can be received, or receiving failed; called once before the next {@link DgramSocket.receive}. */
  onReceivable(): void
  /** The socket has room again, after {@link DgramSocket.isFull} was true. */
  onRoom(): void
}

interface Waiting {
  readonly bytes: Uint8Array
  readonly from: RemoteInfo
}

export class DgramSocket implements UnderlaySocket {
  readonly maxSegments = 1
  readonly senders: number
  readonly #memory: PacketMemory
  readonly #options: DgramSocketOptions
  readonly #receiver: Socket
  readonly #sendersOf: readonly Socket[]
  readonly #sourcePorts: readonly number[]
  #waiting: Waiting[] = []
  #isAnnounced = false
  /** Datagrams dropped because too many were waiting. */
  #overflowed = 0
  #failure = 0
  #pending = 0
  #wasFull = false
  #closed = false
  #onCompleted: (completed: CompletedSend) => void = () => undefined
  readonly #translation: Translation

  constructor(memory: PacketMemory, options: DgramSocketOptions) {
    this.#memory = memory
    this.#options = options
    const { addresses = null } = options
    this.#translation = addresses === null ? new Ipv4Translation() : new Ipv6Translation(addresses)
    const adopt = (fd: number) => adoptSocket(fd, this.#translation.family)
    this.#receiver = adopt(options.fd)
    this.#receiver.on('message', (bytes, from) => this.#arrived(bytes, from))
    this.#receiver.on('error', (error) => this.#failed(error))
    const sending = (options.senderFds ?? []).map(adopt)
    // Datagrams to them are ignored; the error of a send is reported by the send.
    for (const socket of sending) socket.on('error', () => undefined)
    this.#sendersOf = sending.length > 0 ? sending : [this.#receiver]
    this.senders = this.#sendersOf.length
    this.#sourcePorts = this.#sendersOf.map((socket) => socket.address().port)
  }

  /** True if so many sends are pending that the device must not be read. */
  get isFull(): boolean {
    if (this.#pending >= MAX_PENDING_SENDS) this.#wasFull = true
    return this.#wasFull
  }

  /** Datagrams that wait to be received. */
  get waiting(): number {
    return this.#waiting.length
  }

  receive(slots: ReceiveSlots): number {
    this.#isAnnounced = false
    const { first } = slots
    const count = Math.min(slots.room, this.#waiting.length)
    if (count === 0) return this.#takeFailure()
    for (let index = 0; index < count; index++) {
      const { bytes, from } = this.#waiting[index]!
      const slot = first + index
      this.#memory.bytes.set(bytes, slots.at(slot))
      slots.length[slot] = bytes.length
      slots.segmentSize[slot] = 0
      slots.peer[slot] = this.#translation.peerOf(from.address)
      slots.port[slot] = from.port
      slots.tos[slot] = 0
      slots.truncated[slot] = 0
    }
    this.#waiting.splice(0, count)
    slots.overflowed = this.#overflowed + Math.max(this.#options.lost?.() ?? 0, 0)
    return count
  }

  send(batch: SendBatch): void {
    for (let message = 0; message < batch.count; message++) {
      const length = batch.bytes[message]!
      batch.errno[message] = length > MAX_DATAGRAM_BYTES ? EMSGSIZE : EINPROGRESS
      if (length <= MAX_DATAGRAM_BYTES) this.#sendOne(batch, message)
    }
  }

  sourcePortOf(batch: SendBatch, message: number): number {
    return this.#sourcePorts[batch.sender[message]! % this.senders]!
  }

  onSendCompleted(listener: (completed: CompletedSend) => void): void {
    this.#onCompleted = listener
  }

  /** Closes all sockets, once. Pending sends still complete. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#receiver.close()
    for (const socket of this.#sendersOf) if (socket !== this.#receiver) socket.close()
  }

  #sendOne(batch: SendBatch, message: number): void {
    const serial = batch.firstSerial + message
    const peer = batch.peer[message]!
    const port = batch.port[message]!
    const sourcePort = this.sourcePortOf(batch, message)
    // A copy: the engine reuses the bytes at once, and Node may keep them.
    const frame = Buffer.allocUnsafe(batch.bytes[message]!)
    batch.copy(message, frame, 0)
    this.#pending += 1
    const socket = this.#sendersOf[batch.sender[message]! % this.senders]!
    socket.send(frame, port, this.#translation.textOf(peer), (error: NodeJS.ErrnoException | null) => {
      this.#pending -= 1
      this.#onCompleted({ serial, peer, port, sourcePort, bytes: frame.length, errno: errnoOf(error) })
      if (!this.#wasFull || this.#pending > FEW_PENDING_SENDS) return
      this.#wasFull = false
      this.#options.onRoom()
    })
  }

  #arrived(bytes: Uint8Array, from: RemoteInfo): void {
    if (this.#waiting.length < MAX_WAITING) this.#waiting.push({ bytes, from })
    else this.#overflowed += 1
    this.#announce()
  }

  #failed(error: NodeJS.ErrnoException): void {
    this.#failure = errnoOf(error)
    this.#announce()
  }

  /** -errno of a failed receive, once; else 0. */
  #takeFailure(): number {
    const failure = this.#failure
    this.#failure = 0
    return failure === 0 ? 0 : -failure
  }

  #announce(): void {
    if (this.#isAnnounced) return
    this.#isAnnounced = true
    this.#options.onReceivable()
  }
}

/** Node uses addresses as text, batches and slots carry peer IDs. The last one is often the next one. */
interface Translation {
  readonly family: 4 | 6
  textOf(peer: number): string
  peerOf(text: string): number
}

class Ipv4Translation implements Translation {
  readonly family = 4
  #peer = 0
  #text = '0.0.0.0'

  textOf(peer: number): string {
    if (peer !== this.#peer) this.#remember(peer, formatIpv4(peer))
    return this.#text
  }

  peerOf(text: string): number {
    if (text !== this.#text) this.#remember(parseIpv4(text) ?? 0, text)
    return this.#peer
  }

  #remember(peer: number, text: string): void {
    this.#peer = peer
    this.#text = text
  }
}

/** The ID of an address may change with every table: only the address is kept. */
class Ipv6Translation implements Translation {
  readonly family = 6
  readonly #addresses: SocketAddresses
  readonly #address = new DataView(new ArrayBuffer(16))
  #text = '::'
  readonly #wanted = new DataView(new ArrayBuffer(16))

  constructor(addresses: SocketAddresses) {
    this.#addresses = addresses
  }

  textOf(peer: number): string {
    const wanted = this.#wanted
    this.#addresses.writeAddress(peer, wanted, 0)
    const address = ipv6.addressAt(wanted, 0)
    if (address !== ipv6.addressAt(this.#address, 0)) this.#remember(address, formatIpv6(address))
    return this.#text
  }

  peerOf(text: string): number {
    if (text !== this.#text) this.#remember(parseIpv6(text) ?? 0n, text)
    return this.#addresses.peerIdAt(this.#address, 0)
  }

  #remember(address: bigint, text: string): void {
    ipv6.writeAddress(this.#address, 0, address)
    this.#text = text
  }
}

/** Node's socket for an open descriptor, which it closes. @throws Error when the descriptor is not a UDP socket */
function adoptSocket(fd: number, family: 4 | 6): Socket {
  const socket = createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    // Without a lookup, which would take a turn of the event loop: all receivers are addresses.
    lookup: (address, _options, done) => done(null, address, family),
  })
  socket.bind({ fd })
  return socket
}

/** Node's errors carry the negative errno (of libuv, which on Linux is the kernel's). */
function errnoOf(error: NodeJS.ErrnoException | null): number {
  if (error === null) return 0
  return error.errno === undefined ? EIO : Math.abs(error.errno)
}
