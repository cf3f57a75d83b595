// Verifies the checksums of a captured packet, and accepts those that a network card completes after the capture point.
import { fold, icmpv6, ipv4, ipv6, tcp, udp } from '../../../../dataplane/headers.ts'
import type { IpLayout } from './layout.ts'

/** The folded sum of bytes that include their right checksum. */
const VALID_SUM = 0xffff

const PSEUDO_HEADER_USERS = {
  TCP: { protocol: ipv4.PROTOCOL_TCP, checksumOffset: tcp.CHECKSUM_OFFSET },
  UDP: { protocol: ipv4.PROTOCOL_UDP, checksumOffset: udp.CHECKSUM_OFFSET },
  ICMPv6: { protocol: ipv6.PROTOCOL_ICMPV6, checksumOffset: icmpv6.CHECKSUM_OFFSET },
}

/** Returns whether `view[at, end)` includes its right checksum. `start` is the sum of a pseudo header. */
export function hasValidSum(view: DataView, at: number, end: number, start = 0): boolean {
  return fold(start + sum(view, at, end)) === VALID_SUM
}

/** The packet must be whole. `inner` is the packet in its tunnel, if it has one. */
export function hasPlausibleChecksum(view: DataView, packet: IpLayout, inner: IpLayout | null): boolean {
  const { version, transport, transportAt, end } = packet
  if (transport === null) return true
  if (transport === 'ICMP') return hasValidSum(view, transportAt, end)
  if (transport === 'UDP' && udp.getChecksum(view, transportAt) === 0) return version === 4
  if (partialChecksum(view, packet) !== null) return true
  const pseudo = pseudoHeaderSum(view, packet, PSEUDO_HEADER_USERS[transport].protocol)
  // Linux computes the outer checksum as if the inner one were complete. The inner segment then sums to the complement
  // of its pseudo header.
  const innerPseudo = inner?.end === end ? partialChecksum(view, inner) : null
  if (innerPseudo !== null && hasValidSum(view, transportAt, inner!.transportAt, pseudo + VALID_SUM - innerPseudo))
    return true
  return hasValidSum(view, transportAt, end, pseudo)
}

/** Returns the checksum if it is only the sum of the pseudo header, and else `null`. */
function partialChecksum(view: DataView, packet: IpLayout): number | null {
  const { transport, transportAt, fragmentOffsetBytes } = packet
  if (transport === null || transport === 'ICMP' || fragmentOffsetBytes !== null) return null
  const { protocol, checksumOffset } = PSEUDO_HEADER_USERS[transport]
  const checksum = view.getUint16(transportAt + checksumOffset)
  return checksum === fold(pseudoHeaderSum(view, packet, protocol)) ? checksum : null
}

function pseudoHeaderSum(view: DataView, { version, at, transportAt, end }: IpLayout, protocol: number): number {
  const addresses =
    version === 4
      ? sum(view, at + ipv4.SOURCE_OFFSET, at + ipv4.HEADER_LEN)
      : sum(view, at + ipv6.SOURCE_OFFSET, at + ipv6.HEADER_LEN)
  return addresses + protocol + end - transportAt
}

/** Adds four bytes at a time (RFC 1071 §2). The result is not folded. */
function sum(view: DataView, at: number, end: number): number {
  let total = 0
  let next = at
  for (; end - next >= 4; next += 4) {
    const word = view.getInt32(next)
    total += (word >>> 16) + (word & 0xffff)
  }
  if (end - next >= 2) {
    total += view.getUint16(next)
    next += 2
  }
  return next < end ? total + (view.getUint8(next) << 8) : total
}
