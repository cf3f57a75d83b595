// The inner TCP or UDP checksum, in packet memory: completes partial checksums outbound, verifies checksums inbound. Sums
// are folded, in network byte order.
import { complement, complementUdp, fold, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import type { InnerPacket } from './inner-packet.ts'

/** Offset of the checksum field in a TCP or UDP header, -1 for another protocol. */
export function checksumOffsetOf(protocol: number): number {
  if (protocol === ipv4.PROTOCOL_TCP) return tcp.CHECKSUM_OFFSET
  return protocol === ipv4.PROTOCOL_UDP ? udp.CHECKSUM_OFFSET : -1
}

/**
 * Sum of the pseudo-header for a transport part of `length` bytes: addresses, protocol, length (RFC 9293 §3.1, RFC 768,
 * RFC 8200 §8.1; the upper half of IPv6's 32-bit length is always zero here).
 */
export function pseudoHeaderSum(memory: PacketMemory, packet: InnerPacket, length: number): number {
  return fold(memory.sum(packet.addressesAt, packet.addressBytes) + packet.protocol + length)
}

/**
 * Completes a checksum whose field holds the folded pseudo-header sum (virtio NEEDS_CSUM): sums `length` bytes from
 * `start` and stores the complement at `field`. For UDP a zero becomes 0xffff (RFC 768).
 */
export function completeChecksum(
  memory: PacketMemory,
  start: number,
  length: number,
  field: number,
  isUdp: boolean,
): void {
  const sum = memory.sum(start, length)
  memory.view.setUint16(field, isUdp ? complementUdp(sum) : complement(sum))
}

export const CHECKSUM_GOOD = 0
/** The field holds only the pseudo-header sum: a kernel left the checksum to an offload that did not run. */
export const CHECKSUM_PARTIAL = 1
/** UDP without a checksum (RFC 768). */
export const CHECKSUM_UNUSED = 2
export const CHECKSUM_BAD = 3

/**
 * One of the four `CHECKSUM_` states, for a whole TCP or UDP packet. UDP over IPv6 has no "unused" (RFC 8200 §8.1).
 *
 * One partial checksum in 65535 is also the correct one. It counts as partial if the packet is too long for one segment,
 * because a super-packet must not pass as a single packet.
 */
export function verifyTransport(memory: PacketMemory, packet: InnerPacket, exceedsSegment = false): number {
  const { protocol } = packet
  const transport = packet.at + packet.ipBytes
  const length = packet.length - packet.ipBytes
  const stored = memory.view.getUint16(transport + checksumOffsetOf(protocol))
  if (stored === 0 && protocol === ipv4.PROTOCOL_UDP) return packet.version === 4 ? CHECKSUM_UNUSED : CHECKSUM_BAD
  // Without options the addresses lie directly before the transport header, and one sum covers both.
  const isAdjacent = packet.addressesAt + packet.addressBytes === transport && !exceedsSegment
  const adjacentSum = isAdjacent ? memory.sum(packet.addressesAt, packet.addressBytes + length) : 0
  if (isAdjacent && fold(adjacentSum + protocol + length) === 0xffff) return CHECKSUM_GOOD
  const pseudo = pseudoHeaderSum(memory, packet, length)
  if (exceedsSegment && stored === pseudo) return CHECKSUM_PARTIAL
  if (!isAdjacent && fold(pseudo + memory.sum(transport, length)) === 0xffff) return CHECKSUM_GOOD
  return stored === pseudo ? CHECKSUM_PARTIAL : CHECKSUM_BAD
}

/** Returns whether the IPv4 header checksum is right. */
export function headerChecksumIsGood(memory: PacketMemory, at: number, headerBytes: number): boolean {
  return memory.sum(at, headerBytes) === 0xffff
}

/** Computes the IPv4 header checksum and stores it. */
export function setHeaderChecksum(memory: PacketMemory, at: number, headerBytes: number): void {
  ipv4.setChecksum(memory.view, at, 0)
  ipv4.setChecksum(memory.view, at, complement(memory.sum(at, headerBytes)))
}

/** Gives the IP header at `at`, which is that of `packet` or a copy of it, another length, and the checksum for it. */
export function setIpLength(memory: PacketMemory, packet: InnerPacket, at: number, length: number): void {
  if (packet.version === 6) ipv6.setPayloadLength(memory.view, at, length - ipv6.HEADER_LEN)
  else {
    ipv4.setTotalLength(memory.view, at, length)
    setHeaderChecksum(memory, at, packet.ipBytes)
  }
}
