// Packets with a partial checksum that stand for several: over veth no device segments what a peer's kernel sends. The
// socket reports the segment size of UDP, but not that of TCP, and a guess above the MTU of any link on the way to the pod
// stalls the connection: the host answers with ICMP, but the sender already obeys that MTU and changes nothing.
//
// The engine therefore gives a segment size that fits the smallest usual MTU: 576 bytes with IPv4, and 1280 with IPv6. Bridge
// and veth pass the super-packet on whole, so the small size costs no copy.
//
// The small size has a price, but only for packets with a partial checksum. A pod may acknowledge such a request at once,
// instead of together with its response. The driver `plain` cuts the segments itself, and so needs almost three times as many
// writes for IPv4. A link with an MTU below 576 bytes is not supported.
//
// The true size could be learned from each handshake. That needs state for each flow, which the workers would have to share,
// and which a restart would lose.
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** A TCP header with timestamps. Further options may hold a signature, which is valid for one segment only. */
const MAX_SPLIT_TCP_HEADER_BYTES = tcp.HEADER_LEN + 12
/** Linux sets PSH on every super-packet, and none of the others. */
const TELLING_FLAGS = tcp.FLAG_PSH | tcp.FLAG_SYN | tcp.FLAG_RST | tcp.FLAG_URG

/** Each method takes a TCP or UDP packet, and the segment size that the socket reported, or 0. */
export class UnsegmentedPackets {
  mtuBytes: number
  readonly #view: DataView

  constructor(view: DataView, mtuBytes: number) {
    this.#view = view
    this.mtuBytes = mtuBytes
  }

  /** Returns whether the packet exceeds the MTU or, for UDP, the segment size. */
  exceedsSegment(packet: InnerPacket, segmentSize: number): boolean {
    if (packet.length > this.mtuBytes) return true
    return packet.protocol === ipv4.PROTOCOL_UDP && segmentSize > 0 && payloadBytes(packet) > segmentSize
  }

  /** Returns whether a packet with a partial checksum exceeds a segment, or may hold several that fit the MTU together. */
  isSuperPacket(packet: InnerPacket, segmentSize: number): boolean {
    if (this.exceedsSegment(packet, segmentSize)) return true
    return packet.protocol === ipv4.PROTOCOL_TCP && segmentSize === 0 && this.#mayHoldTcpSegments(packet)
  }

  /** Returns the payload bytes of each segment; 0 without segments, as for UDP that the kernel fragments. */
  gsoSize(packet: InnerPacket, segmentSize: number): number {
    return segmentBytes(packet, segmentSize, Math.min(leastMtuBytes(packet), this.mtuBytes))
  }

  /** Returns the packets that a super-packet counts as. Most senders fill the MTU, so the count assumes that. */
  count(packet: InnerPacket, segmentSize: number): number {
    return packet.segments(segmentBytes(packet, segmentSize, this.mtuBytes))
  }

  #mayHoldTcpSegments(packet: InnerPacket): boolean {
    if (packet.length <= leastMtuBytes(packet)) return false
    const fixedIpBytes = packet.version === 4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN
    if (packet.headerBytes > fixedIpBytes + MAX_SPLIT_TCP_HEADER_BYTES) return false
    return (tcp.getFlags(this.#view, packet.at + packet.ipBytes) & TELLING_FLAGS) === tcp.FLAG_PSH
  }
}

function segmentBytes(packet: InnerPacket, segmentSize: number, mtuBytes: number): number {
  if (payloadBytes(packet) === 0) return 0
  if (segmentSize > 0 || packet.protocol === ipv4.PROTOCOL_UDP) return segmentSize
  return Math.max(0, mtuBytes - packet.headerBytes)
}

function payloadBytes(packet: InnerPacket): number {
  return packet.length - packet.headerBytes
}

function leastMtuBytes(packet: InnerPacket): number {
  return packet.version === 4 ? ipv4.LEAST_MTU_BYTES : ipv6.LEAST_MTU_BYTES
}
