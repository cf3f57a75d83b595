// Counts the outbound packets that are probably requests or answers: small, and neither an ACK nor the tail of a transfer.
import * as ipv4 from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** A connection that has sent a super-packet of this size carries a transfer. */
const TRANSFER_BYTES = 32_768
const SLOT_BITS = 10

export class RequestCounter {
  /** Modulo 2^16. */
  count = 0
  /** The ports of connections with a transfer, by their hash. */
  readonly #transfers = new Int32Array(1 << SLOT_BITS)

  /** `packet` has passed its checks. */
  add(view: DataView, packet: InnerPacket): void {
    const { length } = packet
    if (length >= LARGE_PACKET_BYTES && length < TRANSFER_BYTES) return
    if (packet.protocol === ipv4.PROTOCOL_TCP && packet.headerBytes > 0) {
      if (length === packet.headerBytes) return
      const ports = tcp.getPorts(view, packet.at + packet.ipBytes) | 0
      const slot = Math.imul(ports, 0x9e37_79b1) >>> (32 - SLOT_BITS)
      if (length >= TRANSFER_BYTES) this.#transfers[slot] = ports
      if (this.#transfers[slot] === ports) return
    }
    if (length < LARGE_PACKET_BYTES) this.count = (this.count + 1) & 0xffff
  }
}
