// Measures the data of both directions, and tells transfers from requests and responses. The pacer of a worker reads it.
import { PROTOCOL_TCP } from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { MIN_BULK_BYTES } from './congestion-signal.ts'

/** A flow is a transfer once it has carried so much without any data in the other direction. */
export const TRANSFER_BYTES = 256 * 1024
/** A power of two. Flows that alternate in one slot count as requests. */
const SLOTS = 1024

export class TrafficMeter {
  /** When the present turn began. Set by the owner. */
  nowMs = 0
  /** Bytes of payload since the start. */
  bytes = 0
  lastRequestMs = 0
  lastTransferMs = 0
  /** When a segment of a transfer was last out of sequence. */
  lastLossMs = 0
  readonly #view: DataView
  /** For each slot: the end of a flow that has sent the last data, how much in a row, and up to which sequence number. */
  readonly #senders = new Int32Array(SLOTS)
  readonly #runBytes = new Int32Array(SLOTS)
  readonly #sequences = new Int32Array(SLOTS)

  constructor(view: DataView) {
    this.#view = view
  }

  /** Counts `count` consecutive packets, of which this is the first. */
  add(packet: InnerPacket, count: number): void {
    const bytes = (packet.length - packet.headerBytes) * count
    if (bytes === 0) return
    this.bytes += bytes
    if (packet.headerBytes > 0 && this.#extendRun(packet, bytes)) this.lastTransferMs = this.nowMs
    else this.lastRequestMs = this.nowMs
  }

  /** Returns whether the packet belongs to a transfer. A batch of small datagrams could overflow the socket of their pod. */
  #extendRun({ at, length, protocol, ipBytes, addressesAt, addressBytes }: InnerPacket, bytes: number): boolean {
    const ports = tcp.getPorts(this.#view, at + ipBytes) | 0
    // Both directions of a flow have the same slot. The end of the destination tells them apart where the ports are equal.
    const slot = (ports ^ (ports >>> 16)) & (SLOTS - 1)
    const sender = ports ^ this.#view.getInt32(addressesAt + addressBytes - Int32Array.BYTES_PER_ELEMENT)
    const earlierBytes = this.#senders[slot] === sender ? this.#runBytes[slot]! : 0
    const isTransfer = earlierBytes >= TRANSFER_BYTES
    this.#senders[slot] = sender
    if (!isTransfer) this.#runBytes[slot] = earlierBytes + bytes
    if (protocol !== PROTOCOL_TCP) return isTransfer && length >= MIN_BULK_BYTES
    const sequence = tcp.getSequence(this.#view, at + ipBytes) | 0
    if (isTransfer && sequence !== this.#sequences[slot]) this.lastLossMs = this.nowMs
    this.#sequences[slot] = sequence + bytes
    return isTransfer
  }
}
