// Reference implementation of segmentation: the packets that a virtio-net super-packet stands for, one at a time, with
// plain sums. Also undoes coalescing before outputs are compared.
import { finish, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import { toWritten, type Written } from './engine-pair.ts'
import { transportOf, viewOf } from './packets.ts'

/** The packets that a write stands for, checksums complete. */
export function resplit({ vnet, packet }: Written): Uint8Array[] {
  const needsChecksum = (vnet.flags & virtioNet.FLAG_NEEDS_CSUM) !== 0
  const gsoType = vnet.gsoType & ~virtioNet.GSO_ECN
  if (gsoType === virtioNet.GSO_NONE) return [needsChecksum ? withChecksums(packet) : packet]
  const { ipBytes } = transportOf(packet)
  const isTcp = gsoType !== virtioNet.GSO_UDP_L4
  const headerBytes = ipBytes + (isTcp ? tcp.getHeaderBytes(viewOf(packet), ipBytes) : udp.HEADER_LEN)
  const length = Math.ceil((packet.length - headerBytes) / vnet.gsoSize)
  return Array.from({ length }, (_, index) => segmentOf({ vnet, packet }, headerBytes, index))
}

/**
 * The packets that something read from the TUN (virtio-net header first) stands for. @throws Error for a broken header
 */
export function packetsOf(read: Uint8Array): Uint8Array[] {
  return resplit(toWritten(read))
}

/** Segment `index` of a super-packet whose IP and transport headers are `headerBytes` long. */
function segmentOf({ vnet: { gsoSize }, packet }: Written, headerBytes: number, index: number): Uint8Array {
  const { ipBytes, protocol } = transportOf(packet)
  const isTcp = protocol === ipv4.PROTOCOL_TCP
  const from = headerBytes + index * gsoSize
  const payload = packet.subarray(from, from + gsoSize)
  const segment = new Uint8Array(headerBytes + payload.length)
  segment.set(packet.subarray(0, headerBytes))
  segment.set(payload, headerBytes)
  const view = viewOf(segment)
  if (ipv4.getVersion(view, 0) === 4) {
    ipv4.setTotalLength(view, 0, segment.length)
    ipv4.setIdentification(view, 0, (ipv4.getIdentification(view, 0) + index) & 0xffff)
  } else {
    ipv6.setPayloadLength(view, 0, segment.length - ipv6.HEADER_LEN)
  }
  if (isTcp) {
    tcp.setSequence(view, ipBytes, (tcp.getSequence(view, ipBytes) + index * gsoSize) >>> 0)
    let flags = tcp.getFlags(view, ipBytes)
    if (from + gsoSize < packet.length) flags &= ~(tcp.FLAG_FIN | tcp.FLAG_PSH)
    if (index > 0) flags &= ~tcp.FLAG_CWR
    tcp.setFlags(view, ipBytes, flags)
  } else {
    udp.setLength(view, ipBytes, segment.length - ipBytes)
  }
  return checksummed(segment, partialPseudoHeader(packet, ipBytes, isTcp))
}

/**
 * Behind IPv6 extension headers the last address may be in a routing header (RFC 8200 §8.1): there the pseudo-header
 * sum is the partial checksum minus the length; elsewhere it is computed from the addresses,
 * for which the result is null.
 */
function partialPseudoHeader(packet: Uint8Array, ipBytes: number, isTcp: boolean): number | null {
  const view = viewOf(packet)
  if (ipv4.getVersion(view, 0) === 4 || ipBytes === ipv6.HEADER_LEN) return null
  const stored = isTcp ? tcp.getChecksum(view, ipBytes) : udp.getChecksum(view, ipBytes)
  return stored + (~(packet.length - ipBytes) & 0xffff)
}

/** The same packet with its IPv4 header checksum (if it is IPv4) and its TCP or UDP checksum computed. */
export function withChecksums(packet: Uint8Array): Uint8Array {
  return checksummed(packet, null)
}

/**
 * `partialSum` is the sum of a pseudo-header without its length, where it cannot be computed from the packet's addresses.
 */
function checksummed(packet: Uint8Array, partialSum: number | null): Uint8Array {
  const fixed = packet.slice()
  const view = viewOf(fixed)
  const { version, protocol, ipBytes } = transportOf(fixed)
  if (version === 4) {
    ipv4.setChecksum(view, 0, 0)
    ipv4.setChecksum(view, 0, finish(sumWords(fixed, 0, ipBytes)))
  }
  const length = fixed.length - ipBytes
  const pseudo = partialSum === null ? pseudoHeaderSum(fixed, protocol, ipBytes) : partialSum + length
  if (protocol === ipv4.PROTOCOL_TCP) {
    tcp.setChecksum(view, ipBytes, 0)
    tcp.setChecksum(view, ipBytes, finish(sumWords(fixed, ipBytes, fixed.length, pseudo)))
  } else if (protocol === ipv4.PROTOCOL_UDP) {
    udp.setChecksum(view, ipBytes, 0)
    udp.setChecksum(view, ipBytes, finish(sumWords(fixed, ipBytes, fixed.length, pseudo)) || 0xffff)
  }
  return fixed
}

/** The sum of the pseudo header of a packet of either family, whose transport header starts at `ipBytes`. */
export function pseudoHeaderSum(packet: Uint8Array, protocol: number, ipBytes: number): number {
  // Source and destination end the fixed header of both families.
  const [from, to] = packet[0]! >> 4 === 4 ? [12, ipv4.HEADER_LEN] : [8, ipv6.HEADER_LEN]
  return sumWords(packet, from, to, protocol + packet.length - ipBytes)
}
