// Measures the data of both directions, and tells transfers from requests and responses. The pacer of a worker reads it.
import * as udp from '../../wire/udp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** A flow is a transfer once it has carried so much without any data in the other direction. */
export const TRANSFER_BYTES = 256 * 1024
/** A power of two. Flows that alternate in one slot count as requests. */
const SLOTS = 1024

export class TrafficMeter {
  /** Bytes of payload since the start. */
  transferBytes = 0
  requestBytes = 0
  readonly #view: DataView
  /** For each slot: the end of a flow that has sent the last data, and how much in a row. */
  readonly #senders = new Int32Array(SLOTS)
  readonly #runBytes = new Int32Array(SLOTS)

  constructor(view: DataView) {
    this.#view = view
  }

  /** Counts `count` packets like this one. */
  add(packet: InnerPacket, count: number): void {
    const bytes = (packet.length - packet.headerBytes) * count
    if (bytes === 0) return
    if (packet.headerBytes > 0 && this.#extendRun(packet, bytes) === TRANSFER_BYTES) this.transferBytes += bytes
    else this.requestBytes += bytes
  }

  #extendRun({ at, ipBytes, addressesAt, addressBytes }: InnerPacket, bytes: number): number {
    const ports = udp.getPorts(this.#view, at + ipBytes) | 0
    // Both directions of a flow have the same slot. The end of the destination tells them apart where the ports are equal.
    const slot = (ports ^ (ports >>> 16)) & (SLOTS - 1)
    const sender = ports ^ this.#view.getInt32(addressesAt + addressBytes - Int32Array.BYTES_PER_ELEMENT)
    const earlierBytes = this.#senders[slot] === sender ? this.#runBytes[slot]! : 0
    this.#senders[slot] = sender
    this.#runBytes[slot] = Math.min(earlierBytes + bytes, TRANSFER_BYTES)
    return this.#runBytes[slot]
  }
}
