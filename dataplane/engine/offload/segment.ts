// Segments a super-packet into its packets. Each one is built whole at a place that the caller chooses. Its payload is
// copied while it is summed, which costs less than the two iovecs per packet that the kernel would have to walk.
import { complement, fold, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { checksumOffsetOf, pseudoHeaderSum } from '../inner/transport-checksum.ts'

/**
 * Largest IP and transport header that is segmented: IPv4 and TCP with all options, or IPv6 with a few extensions.
 */
export const MAX_HEADER_BYTES = 60 + 60

/** Reused for every super-packet. */
export class Segmenter {
  /** Number of packets in the super-packet. */
  count = 0
  readonly #memory: PacketMemory
  readonly #packet: InnerPacket
  readonly #tunnelAt: number
  readonly #tunnelBytes: number
  #gsoSize = 0
  #pseudoSum = 0

  /** The caller parses each super-packet into `packet`. The `tunnelBytes` at `tunnelAt` are copied in front of each segment. */
  constructor(memory: PacketMemory, packet: InnerPacket, tunnelAt = 0, tunnelBytes = 0) {
    this.#memory = memory
    this.#packet = packet
    this.#tunnelAt = tunnelAt
    this.#tunnelBytes = tunnelBytes
  }

  /** Prepares a super-packet of TCP or UDP, with headers of at most {@link MAX_HEADER_BYTES}, for payloads of `gsoSize` bytes. */
  begin(gsoSize: number): void {
    this.#gsoSize = gsoSize
    this.count = this.#packet.segments(gsoSize)
    this.#pseudoSum = this.#sumPseudoHeader(this.#packet)
  }

  /**
   * The pseudo-header sum without the length. Behind extension headers it is taken from the partial checksum: a routing
   * header may hold the destination that counts (RFC 8200 §8.1).
   */
  #sumPseudoHeader(packet: InnerPacket): number {
    if (packet.version === 4 || packet.ipBytes === ipv6.HEADER_LEN) return pseudoHeaderSum(this.#memory, packet, 0)
    const transport = packet.at + packet.ipBytes
    const stored = this.#memory.view.getUint16(transport + checksumOffsetOf(packet.protocol))
    return fold(stored + complement(packet.length - packet.ipBytes))
  }

  payloadLength(index: number): number {
    return Math.min(this.#gsoSize, this.#packet.length - this.#packet.headerBytes - index * this.#gsoSize)
  }

  /** Returns how many packets behind the one with that index have its length. */
  similarAfter(index: number): number {
    const lastFull = this.count - (this.payloadLength(this.count - 1) === this.#gsoSize ? 1 : 2)
    return Math.max(lastFull - index, 0)
  }

  /** Builds `count` packets from that index on at `to`, outside the super-packet, each behind its tunnel header. */
  build(index: number, count: number, to: number): void {
    const { at, length, ipBytes, headerBytes } = this.#packet
    this.#memory.buildSegments(
      to,
      index,
      count,
      this.#tunnelAt,
      this.#tunnelBytes,
      at,
      length,
      ipBytes,
      headerBytes,
      this.#gsoSize,
      this.#pseudoSum,
    )
  }
}
