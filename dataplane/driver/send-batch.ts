// Datagrams to send: messages of one or more equal-sized frames, gathered from packet memory by iovecs. The engine fills
// it, a socket sends it. Frames of one size from one source port to one peer share a message, which leaves in one
// UDP_SEGMENT send: this makes small packets fast, not only bulk TCP. Flows of several source ports may alternate: each
// port has its own open message. The order within a flow, which has one port, never changes.
import { IOVEC_BYTES, type PacketMemory } from '../memory/packet-memory.ts'

const MESSAGES = 64
/**
 * Iovecs of one message: two for each of at most 127 frames (the kernel's limit is UIO_MAXIOV, 1024). The distance between
 * messages is larger, so that their first iovecs do not share a set of a core's cache.
 */
const MAX_IOVECS = 256
const IOVECS_APART = MAX_IOVECS + 4
/** Messages that may be open at a time: each has a slot, by source port and peer. A power of two. */
const SLOTS = 64
const NO_MESSAGE = 255
/**
 * UDP payload of one message. 65,507 is the protocol's limit, but the kernel segments a packet at or above the device's
 * gso_max_size in software, so that messages stay below.
 */
const MAX_MESSAGE_BYTES = 65000
/** Largest UDP payload over IPv4: 65,535 less the IP and UDP headers. Beyond it a send fails with EMSGSIZE. */
export const MAX_DATAGRAM_BYTES = 65507

export class SendBatch {
  /** Offset of the iovec array in packet memory. */
  readonly iovecs: number
  /** Peer ID of the receiver (see forwarding/peer-ids.ts). */
  readonly peer = new Uint32Array(MESSAGES)
  readonly port = new Uint16Array(MESSAGES)
  /** Outer TOS byte: only its ECN bits are set. */
  readonly tos = new Uint8Array(MESSAGES)
  /** Index of the source port, see UnderlaySocket.senders. */
  readonly sender = new Uint16Array(MESSAGES)
  /** Bytes of each frame of the message but the last, which may be shorter. */
  readonly frameBytes = new Uint32Array(MESSAGES)
  readonly packets = new Uint32Array(MESSAGES)
  readonly bytes = new Uint32Array(MESSAGES)
  readonly firstIovec = new Uint32Array(MESSAGES)
  readonly iovecCount = new Uint32Array(MESSAGES)
  /** The result of each message: 0 or an errno. Written by the socket. */
  readonly errno = new Int32Array(MESSAGES)
  /**
   * Frames that were sent although the message has an errno, and their bytes: only if the socket sent it frame by
   * frame. Written by the socket.
   */
  readonly sentPackets = new Uint32Array(MESSAGES)
  readonly sentBytes = new Uint32Array(MESSAGES)
  /** Messages sent frame by frame since the last count, because the kernel refuses batches or the path loses them. */
  resent = 0
  /** 1 when the socket has disabled segmented sends since the last count. */
  gsoDisabled = 0
  /** Serial of the first message, for sends that complete later. Written by the engine. */
  firstSerial = 0
  count = 0

  readonly #memory: PacketMemory
  readonly #maxSegments: number
  /**
   * The latest message of each slot while it is open, else {@link NO_MESSAGE}: after a short last frame, or when it must
   * stay alone. Only the latest, because later frames for the same port and peer must not overtake it.
   */
  readonly #open = new Uint8Array(SLOTS).fill(NO_MESSAGE)
  readonly #slot = new Uint8Array(MESSAGES)
  /** The message of the last frame. */
  #current = 0
  /** Where the last frame's bytes end, 0 when no bytes may follow them. */
  #end = 0

  constructor(memory: PacketMemory, maxSegments: number) {
    this.#memory = memory
    this.#maxSegments = maxSegments
    this.iovecs = memory.reserve(MESSAGES * IOVECS_APART * IOVEC_BYTES)
    for (let message = 0; message < MESSAGES; message++) this.firstIovec[message] = message * IOVECS_APART
  }

  /**
   * Adds a frame of `length` bytes: to the open message of its port and peer where it fits, else as a new message. `alone`
   * keeps it in a message by itself: a datagram that the underlay must fragment cannot be part of a segmented send. Call
   * {@link add} for its bytes. Returns false when the batch is full and must be sent first.
   */
  frame(peer: number, port: number, tos: number, length: number, alone: boolean, sender = 0): boolean {
    const slot = (sender + (peer & 0xff) * 17) & (SLOTS - 1)
    const open = this.#open[slot]!
    if (open !== NO_MESSAGE && !alone && this.#fits(open, peer, port, tos, length, sender)) {
      this.packets[open]! += 1
      this.bytes[open]! += length
      if (length !== this.frameBytes[open]) this.#open[slot] = NO_MESSAGE
      this.#current = open
      return true
    }
    if (this.count === MESSAGES) return false
    const next = this.count++
    this.peer[next] = peer
    this.port[next] = port
    this.tos[next] = tos
    this.sender[next] = sender
    this.frameBytes[next] = length
    this.packets[next] = 1
    this.bytes[next] = length
    this.iovecCount[next] = 0
    this.errno[next] = 0
    this.sentPackets[next] = 0
    this.sentBytes[next] = 0
    this.#slot[next] = slot
    this.#open[slot] = alone ? NO_MESSAGE : next
    this.#current = next
    return true
  }

  /**
   * Adds a frame of `length` bytes at `at`, for the same port and peer and with the same `tos` as the last one. Returns
   * true when it has joined the last one's message, its bytes directly behind; else nothing has changed, and
   * {@link frame} is to be called.
   */
  repeat(at: number, length: number): boolean {
    const message = this.#current
    if (
      at !== this.#end ||
      this.#open[this.#slot[message]!] !== message ||
      length !== this.frameBytes[message] ||
      this.packets[message]! >= this.#maxSegments ||
      this.bytes[message]! + length > MAX_MESSAGE_BYTES
    ) {
      return false
    }
    this.packets[message]! += 1
    this.bytes[message]! += length
    this.#memory.growIovec(this.iovecs, this.firstIovec[message]! + this.iovecCount[message]! - 1, length)
    this.#end = at + length
    return true
  }

  /** Adds up to `maxFrames` frames like the last one, whose bytes follow it directly, to its message. Returns how many. */
  extend(maxFrames: number): number {
    const message = this.#current
    if (this.#open[this.#slot[message]!] !== message) return 0
    const length = this.frameBytes[message]!
    const room = ((MAX_MESSAGE_BYTES - this.bytes[message]!) / length) | 0
    const count = Math.min(maxFrames, room, this.#maxSegments - this.packets[message]!)
    this.packets[message]! += count
    this.bytes[message]! += count * length
    this.#memory.growIovec(this.iovecs, this.firstIovec[message]! + this.iovecCount[message]! - 1, count * length)
    this.#end += count * length
    return count
  }

  #fits(open: number, peer: number, port: number, tos: number, length: number, sender: number): boolean {
    return (
      length <= this.frameBytes[open]! &&
      (this.peer[open]! | 0) === (peer | 0) &&
      this.packets[open]! < this.#maxSegments &&
      this.bytes[open]! + length <= MAX_MESSAGE_BYTES &&
      this.iovecCount[open]! + 2 <= MAX_IOVECS &&
      this.port[open] === port &&
      this.tos[open] === tos &&
      this.sender[open] === sender
    )
  }

  /**
   * Adds bytes of packet memory to the last frame, in at most two parts per frame. The engine owns the bytes until the
   * send returns.
   */
  add(at: number, length: number): void {
    const message = this.#current
    const count = this.iovecCount[message]!
    this.#end = at + length
    const next = this.firstIovec[message]! + count
    if (count > 0) {
      const end = this.#memory.iovecAt(this.iovecs, next - 1) + this.#memory.iovecLength(this.iovecs, next - 1)
      if (end === at) {
        this.#memory.growIovec(this.iovecs, next - 1, length)
        return
      }
    }
    this.#memory.setIovec(this.iovecs, next, at, length)
    this.iovecCount[message] = count + 1
  }

  /** The message of the last frame. */
  get current(): number {
    return this.#current
  }

  /** Offset in packet memory of the message's first iovec. */
  iovecAt(message: number): number {
    return this.iovecs + this.firstIovec[message]! * IOVEC_BYTES
  }

  /** Segment size for the kernel, 0 for a single datagram. */
  segmentSize(message: number): number {
    return this.packets[message]! > 1 ? this.frameBytes[message]! : 0
  }

  /** Copies the bytes of a message to `target` at `at`, for sockets that cannot gather. */
  copy(message: number, target: Uint8Array, at: number): void {
    const memory = this.#memory
    const first = this.firstIovec[message]!
    let to = at
    for (let index = first; index < first + this.iovecCount[message]!; index++) {
      const from = memory.iovecAt(this.iovecs, index)
      const length = memory.iovecLength(this.iovecs, index)
      target.set(memory.bytes.subarray(from, from + length), to)
      to += length
    }
  }

  /** True if the last message is open: one more frame of the same kind would join it. */
  get isOpen(): boolean {
    const last = this.count - 1
    return last >= 0 && this.#open[this.#slot[last]!] === last
  }

  /**
   * Runs `send` on all messages but the last and clears them. The last one becomes the only message, still open, its
   * iovecs unchanged. Returns false when there is only one.
   */
  sendAllButLast(send: () => void): boolean {
    const last = this.count - 1
    if (last === 0) return false
    this.count = last
    send()
    this.peer[0] = this.peer[last]!
    this.port[0] = this.port[last]!
    this.tos[0] = this.tos[last]!
    this.sender[0] = this.sender[last]!
    this.frameBytes[0] = this.frameBytes[last]!
    this.packets[0] = this.packets[last]!
    this.bytes[0] = this.bytes[last]!
    const iovecs = this.firstIovec[last]!
    this.firstIovec[last] = this.firstIovec[0]!
    this.firstIovec[0] = iovecs
    this.iovecCount[0] = this.iovecCount[last]!
    this.errno[0] = 0
    this.sentPackets[0] = 0
    this.sentBytes[0] = 0
    this.#slot[0] = this.#slot[last]!
    this.#open[this.#slot[0]!] = 0
    this.#current = 0
    this.#end = 0
    this.count = 1
    return true
  }

  clear(): void {
    for (let message = 0; message < this.count; message++) this.#open[this.#slot[message]!] = NO_MESSAGE
    this.count = 0
    this.#end = 0
  }
}
