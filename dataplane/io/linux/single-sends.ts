// Sends a message datagram by datagram, from the same bytes, in the same order: after the kernel has refused it as a
// segmented send, and on sockets that have no segmented sends.

import type { SendBatch } from '../../driver/send-batch.ts'
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import { IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import { MessageHeaders } from './message-header.ts'

/** Datagrams prepared at a time. */
export const SINGLE_SENDS = 64
/** A frame has at most two parts; a part that frames share is split. */
const PARTS_PER_DATAGRAM = 2

export class SingleSends {
  readonly headers: MessageHeaders
  /** Datagrams prepared by the last {@link next}. */
  count = 0
  readonly #memory: PacketMemory
  readonly #iovecs: number
  readonly #bytes = new Uint32Array(SINGLE_SENDS)
  readonly #starts = new Uint32Array(SINGLE_SENDS)
  /** Start of the next datagram: an iovec of the message, and a byte in it. */
  #iovec = 0
  #offset = 0
  #bytesLeft = 0

  constructor(memory: PacketMemory, addresses: SocketAddresses | null = null) {
    this.#memory = memory
    this.headers = new MessageHeaders(memory, SINGLE_SENDS, addresses)
    this.#iovecs = memory.reserve(SINGLE_SENDS * PARTS_PER_DATAGRAM * IOVEC_BYTES)
  }

  begin(batch: SendBatch, message: number): void {
    this.#iovec = 0
    this.#offset = 0
    this.#bytesLeft = batch.bytes[message]!
  }

  bytesOf(datagram: number): number {
    return this.#bytes[datagram]!
  }

  /** Offset in packet memory of the first part of a datagram, which holds its headers. */
  startOf(datagram: number): number {
    return this.#starts[datagram]!
  }

  /** Prepares the next datagrams of the message, up to {@link SINGLE_SENDS}. Returns false when none are left. */
  next(batch: SendBatch, message: number): boolean {
    let used = 0
    this.count = 0
    while (this.#bytesLeft > 0 && this.count < SINGLE_SENDS) {
      const datagram = this.count++
      const length = Math.min(batch.frameBytes[message]!, this.#bytesLeft)
      const parts = this.#gather(batch.iovecAt(message), length, used)
      this.headers.setIovecs(datagram, this.#iovecs + used * IOVEC_BYTES, parts)
      this.headers.setDestination(datagram, batch.peer[message]!, batch.port[message]!)
      this.headers.setSendControl(datagram, 0, batch.tos[message]!)
      this.#bytes[datagram] = length
      this.#starts[datagram] = this.#memory.iovecAt(this.#iovecs, used)
      this.#bytesLeft -= length
      used += parts
    }
    return this.count > 0
  }

  /** The next `length` bytes of the message as iovecs from `first` on; returns how many. */
  #gather(iovecs: number, length: number, first: number): number {
    const memory = this.#memory
    let parts = 0
    let left = length
    while (left > 0) {
      const available = memory.iovecLength(iovecs, this.#iovec) - this.#offset
      const now = Math.min(available, left)
      if (now > 0)
        memory.setIovec(this.#iovecs, first + parts++, memory.iovecAt(iovecs, this.#iovec) + this.#offset, now)
      left -= now
      this.#offset += now
      if (now < available) continue
      this.#iovec += 1
      this.#offset = 0
    }
    return parts
  }
}
