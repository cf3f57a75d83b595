// Does the offloads that a virtio-net header requests in software: completes a partial checksum, segments a
// super-packet. For a TUN without such headers, and for a TUN that refuses them.
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { completeChecksum } from '../inner/transport-checksum.ts'
import { MAX_HEADER_BYTES, Segmenter } from './segment.ts'

const MAX_IP_BYTES = 65535

export class SoftwareOffload {
  /** Packets to write, since the last {@link begin}. */
  count = 0
  readonly #memory: PacketMemory
  readonly #segmenter: Segmenter
  /** Holds one segment at a time. */
  readonly #segment: number
  readonly #packet = new InnerPacket()
  #at = 0
  #length = 0
  #isGso = false

  constructor(memory: PacketMemory) {
    this.#memory = memory
    this.#segmenter = new Segmenter(memory, this.#packet)
    this.#segment = memory.reserve(MAX_IP_BYTES)
  }

  /**
   * Takes the packet of `length` bytes at `at`, whose bytes may be changed, with its virtio-net header at `header`.
   * Returns false when the header contradicts the packet, where a kernel returns EINVAL.
   */
  begin(header: number, at: number, length: number): boolean {
    const { view } = this.#memory
    this.#at = at
    this.#length = length
    this.#isGso = virtioNet.getGsoType(view, header) !== virtioNet.GSO_NONE
    this.count = 1
    if (this.#isGso) return this.#beginSegments(header)
    if ((virtioNet.getFlags(view, header) & virtioNet.FLAG_NEEDS_CSUM) === 0) return true
    const start = virtioNet.getChecksumStart(view, header)
    const offset = virtioNet.getChecksumOffset(view, header)
    if (start + offset + 2 > length) return false
    completeChecksum(this.#memory, at + start, length - start, at + start + offset, offset === udp.CHECKSUM_OFFSET)
    return true
  }

  /** Returns the offset of packet `index`, whose bytes are valid until the next call. */
  build(index: number): number {
    if (!this.#isGso) return this.#at
    this.#segmenter.build(index, 1, this.#segment)
    return this.#segment
  }

  /** Bytes of packet `index`. */
  lengthOf(index: number): number {
    return this.#isGso ? this.#packet.headerBytes + this.#segmenter.payloadLength(index) : this.#length
  }

  /** Payload bytes of packet `index` of several. */
  payloadOf(index: number): number {
    return this.#segmenter.payloadLength(index)
  }

  #beginSegments(header: number): boolean {
    const gsoSize = virtioNet.getGsoSize(this.#memory.view, header)
    if (gsoSize === 0 || !this.#isSuperPacket(header)) return false
    this.#segmenter.begin(gsoSize)
    this.count = this.#segmenter.count
    return true
  }

  /**
   * Returns whether a kernel would accept the super-packet: partial checksum, type and packet agree, headers not too
   * long.
   */
  #isSuperPacket(header: number): boolean {
    const { view } = this.#memory
    const packet = this.#packet
    const length = this.#length
    if ((virtioNet.getFlags(view, header) & virtioNet.FLAG_NEEDS_CSUM) === 0) return false
    if (packet.read(view, this.#at, length) !== null || packet.length !== length) return false
    if (packet.headerBytes === 0 || packet.headerBytes >= length || packet.headerBytes > MAX_HEADER_BYTES) return false
    const type = virtioNet.getGsoType(view, header) & ~virtioNet.GSO_ECN
    if (packet.protocol === ipv4.PROTOCOL_UDP) return type === virtioNet.GSO_UDP_L4
    return type === (packet.version === 4 ? virtioNet.GSO_TCPV4 : virtioNet.GSO_TCPV6)
  }
}
