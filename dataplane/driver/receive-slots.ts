// Received datagrams: a fixed number of slots in packet memory, each large enough for any UDP payload or for a batch of
// datagrams that the kernel merged (UDP_GRO). The engine owns them, a socket fills them.
import type { PacketMemory } from '../memory/packet-memory.ts'

/** Holds any UDP payload (at most 65,507 bytes). */
export const SLOT_BYTES = 65536

export class ReceiveSlots {
  readonly capacity: number
  readonly length: Uint32Array
  /** Bytes of each datagram of a GRO batch but the last, 0 for a single datagram. */
  readonly segmentSize: Uint32Array
  /** Peer ID of the sender (see forwarding/peer-ids.ts). */
  readonly peer: Uint32Array
  readonly port: Uint16Array
  /** TOS byte of the outer header; the kernel merges only datagrams with the same one. */
  readonly tos: Uint8Array
  /** 1 when the datagram was longer than its slot or its control data was lost (MSG_TRUNC, MSG_CTRUNC). */
  readonly truncated: Uint8Array
  /** Offset of a datagram that lies in its receiver's own memory, else 0. */
  readonly borrowedAt: Int32Array
  /** Datagrams lost by the socket's full queue since it was opened. Written by a socket with a queue of its own. */
  overflowed = 0
  /** True if the last receive has emptied the socket. Written by a socket that knows it. */
  isDrained = false
  /** Index of the first slot of the next receive: slots before it are still in use. */
  first = 0
  /** Most datagrams that the next receive is to return; at least 1. */
  wanted: number
  readonly #memory: PacketMemory
  readonly #slots: number

  constructor(memory: PacketMemory, capacity: number) {
    this.capacity = capacity
    this.wanted = capacity
    this.length = new Uint32Array(capacity)
    this.segmentSize = new Uint32Array(capacity)
    this.peer = new Uint32Array(capacity)
    this.port = new Uint16Array(capacity)
    this.tos = new Uint8Array(capacity)
    this.truncated = new Uint8Array(capacity)
    this.borrowedAt = new Int32Array(capacity)
    this.#memory = memory
    this.#slots = memory.reserve(capacity * SLOT_BYTES)
  }

  /** Slots that the next receive may fill, from {@link first} on. */
  get room(): number {
    return Math.min(this.capacity - this.first, this.wanted)
  }

  at(slot: number): number {
    return this.#slots + slot * SLOT_BYTES
  }

  /** Moves a datagram to another slot. */
  move(to: number, from: number): void {
    this.#memory.move(this.at(to), this.at(from), Math.min(this.length[from]!, SLOT_BYTES))
    this.length[to] = this.length[from]!
    this.segmentSize[to] = this.segmentSize[from]!
    this.peer[to] = this.peer[from]!
    this.port[to] = this.port[from]!
    this.tos[to] = this.tos[from]!
    this.truncated[to] = this.truncated[from]!
  }
}
