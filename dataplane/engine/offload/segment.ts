// Segments a super-packet into its packets. Each one is built whole at a place that the caller chooses. Its payload is
// copied while it is summed, which costs less than the two iovecs per packet that the kernel would have to walk.
import { complement, complementUdp, fold, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { checksumOffsetOf, pseudoHeaderSum } from '../inner/transport-checksum.ts'

/**
 * Largest IP and transport header that is segmented: IPv4 and TCP with all options, or IPv6 with a few extensions.
 */
export const MAX_HEADER_BYTES = 60 + 60
/** Room in front of the template for the tunnel header. */
const ENCAP_ROOM = 24

/** Reused for every super-packet. */
export class Segmenter {
  /** Payload bytes of each packet but the last. */
  payloadBytes = 0
  /** Number of packets in the super-packet. */
  count = 0
  headerBytes = 0

  /**
   * Offset of the template's inner header; the tunnel header belongs in the {@link ENCAP_ROOM} bytes before it.
   */
  readonly template: number
  readonly #memory: PacketMemory
  readonly #encapBytes: number
  #ipBytes = 0
  #payload = 0
  #payloadTotal = 0
  #isIpv4 = false
  #isTcp = false
  #identification = 0
  #sequence = 0
  #flags = 0
  #ipSum = 0
  #transportSum = 0

  /** `encapBytes` in front of the template are copied in front of each packet. */
  constructor(memory: PacketMemory, encapBytes = 0) {
    this.#memory = memory
    this.#encapBytes = encapBytes
    this.template = memory.reserve(ENCAP_ROOM + MAX_HEADER_BYTES) + ENCAP_ROOM
  }

  /**
   * Prepares a TCP or UDP super-packet, with headers of at most {@link MAX_HEADER_BYTES}, for segments of `gsoSize`
   * payload bytes. Its header, with the varying fields zeroed, becomes the template of all segments, together with the
   * tunnel header in front of it, which is written once.
   */
  begin(packet: InnerPacket, gsoSize: number): void {
    const { at, ipBytes, headerBytes } = packet
    this.#memory.copy(this.template, at, headerBytes)
    this.#ipBytes = ipBytes
    this.#isIpv4 = packet.version === 4
    this.#isTcp = packet.protocol === ipv4.PROTOCOL_TCP
    this.headerBytes = headerBytes
    this.#payload = at + headerBytes
    this.#payloadTotal = packet.length - headerBytes
    this.payloadBytes = gsoSize
    this.count = Math.ceil(this.#payloadTotal / gsoSize)
    // The constant fields are summed once, with the varying ones zeroed.
    if (this.#isIpv4) this.#beginIpv4(this.template, ipBytes)
    const pseudo = this.#pseudoSum(packet)
    this.#beginTransport(this.template + ipBytes)
    const transportHeader = this.#memory.sum(this.template + ipBytes, headerBytes - ipBytes)
    this.#transportSum = fold(pseudo + transportHeader)
  }

  /**
   * The pseudo-header sum without the length. Behind extension headers it is taken from the partial checksum: a routing
   * header may hold the destination that counts (RFC 8200 §8.1).
   */
  #pseudoSum(packet: InnerPacket): number {
    if (packet.version === 4 || packet.ipBytes === ipv6.HEADER_LEN) return pseudoHeaderSum(this.#memory, packet, 0)
    const transport = packet.at + packet.ipBytes
    const stored = this.#memory.view.getUint16(transport + checksumOffsetOf(packet.protocol))
    return fold(stored + complement(packet.length - packet.ipBytes))
  }

  #beginIpv4(at: number, ipBytes: number): void {
    const { view } = this.#memory
    this.#identification = ipv4.getIdentification(view, at)
    ipv4.setTotalLength(view, at, 0)
    ipv4.setIdentification(view, at, 0)
    ipv4.setChecksum(view, at, 0)
    this.#ipSum = this.#memory.sum(at, ipBytes)
  }

  #beginTransport(transport: number): void {
    const { view } = this.#memory
    if (this.#isTcp) {
      this.#sequence = tcp.getSequence(view, transport)
      this.#flags = tcp.getFlags(view, transport)
      tcp.setSequence(view, transport, 0)
      tcp.setFlags(view, transport, 0)
      tcp.setChecksum(view, transport, 0)
    } else {
      udp.setLength(view, transport, 0)
      udp.setChecksum(view, transport, 0)
    }
  }

  payloadLength(index: number): number {
    return Math.min(this.payloadBytes, this.#payloadTotal - index * this.payloadBytes)
  }

  /**
   * Builds packet `index` at `at`, outside the super-packet. The rules are the kernel's (net/ipv4/tcp_offload.c,
   * udp_offload.c): id counts up, sequence advances, FIN and PSH only on the last, CWR only on the first.
   */
  build(index: number, at: number): void {
    const memory = this.#memory
    const { view } = memory
    memory.copy(at - this.#encapBytes, this.template - this.#encapBytes, this.#encapBytes + this.headerBytes)
    const payload = this.payloadLength(index)
    const total = this.headerBytes + payload
    if (this.#isIpv4) {
      const identification = (this.#identification + index) & 0xffff
      ipv4.setTotalLength(view, at, total)
      ipv4.setIdentification(view, at, identification)
      ipv4.setChecksum(view, at, complement(this.#ipSum + total + identification))
    } else {
      ipv6.setPayloadLength(view, at, total - ipv6.HEADER_LEN)
    }
    const payloadSum = memory.copyAndSum(at + this.headerBytes, this.#payload + index * this.payloadBytes, payload)
    if (this.#isTcp) this.#finishTcp(at + this.#ipBytes, index, total - this.#ipBytes, payloadSum)
    else this.#finishUdp(at + this.#ipBytes, total - this.#ipBytes, payloadSum)
  }

  /** Returns how many packets behind the one with that index have its length and flags. Only the first and the last differ. */
  similarAfter(index: number): number {
    return index === 0 ? 0 : Math.max(this.count - 2 - index, 0)
  }

  /** Builds `count` of these, each with its tunnel header, directly behind the packet with that index at `at`. */
  buildSimilar(index: number, at: number, count: number): void {
    const { headerBytes, payloadBytes } = this
    const ipAt = this.#encapBytes
    const total = headerBytes + payloadBytes
    const length = total - this.#ipBytes
    const flagsOrLength = this.#isTcp ? tcp.getFlags(this.#memory.view, at + this.#ipBytes) : length
    const from = this.#payload + (index + 1) * payloadBytes
    const transportSum = this.#transportSum + length + flagsOrLength
    this.#memory.continueSegments(
      at - ipAt,
      count,
      from,
      ipAt,
      ipAt + this.#ipBytes,
      ipAt + headerBytes,
      payloadBytes,
      this.#ipSum + total,
      transportSum,
    )
  }

  #finishTcp(transport: number, index: number, length: number, payloadSum: number): void {
    const { view } = this.#memory
    const sequence = (this.#sequence + index * this.payloadBytes) >>> 0
    let flags = this.#flags
    if (index > 0) flags &= ~tcp.FLAG_CWR
    if (index < this.count - 1) flags &= ~(tcp.FLAG_FIN | tcp.FLAG_PSH)
    tcp.setSequence(view, transport, sequence)
    tcp.setFlags(view, transport, flags)
    const sum = this.#transportSum + payloadSum + length + (sequence >>> 16) + (sequence & 0xffff) + flags
    tcp.setChecksum(view, transport, complement(sum))
  }

  #finishUdp(transport: number, length: number, payloadSum: number): void {
    const { view } = this.#memory
    udp.setLength(view, transport, length)
    // The length counts twice: in the pseudo-header and in the header.
    udp.setChecksum(view, transport, complementUdp(this.#transportSum + payloadSum + length + length))
  }
}
