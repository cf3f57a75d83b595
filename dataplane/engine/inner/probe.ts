// Recognises the echo requests of `flannelette ping`, `flannelette doctor` and keepalives. They search for limits and
// faults on purpose, so one that cannot leave is counted as a probe, not as a dropped packet of a pod.
import * as icmpv4 from '../../wire/icmpv4.ts'
import * as icmpv6 from '../../wire/icmpv6.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import type { InnerPacket } from './inner-packet.ts'

/** ping(8) overwrites the beginning of the pattern with a time. */
const TIMESTAMP_BYTES = 16
const PATTERN_BYTES = 4

/** Returns the type of an ICMP or ICMPv6 message; -1 for any other packet. */
export function icmpTypeOf(view: DataView, packet: InnerPacket): number {
  const protocol = packet.version === 4 ? ipv4.PROTOCOL_ICMP : ipv6.PROTOCOL_ICMPV6
  const hasHeader = !packet.isLaterFragment && packet.length - packet.ipBytes >= icmpv4.HEADER_LEN
  return packet.protocol === protocol && hasHeader ? icmpv4.getType(view, packet.at + packet.ipBytes) : -1
}

/** Returns whether a packet is a probe, or the reply to one. */
export function isProbe(view: DataView, packet: InnerPacket): boolean {
  const icmp = packet.version === 4 ? icmpv4 : icmpv6
  const type = icmpTypeOf(view, packet)
  if (type !== icmp.TYPE_ECHO_REQUEST && type !== icmp.TYPE_ECHO_REPLY) return false
  const at = packet.at + packet.ipBytes
  const dataBytes = packet.length - packet.ipBytes - icmpv4.HEADER_LEN
  if (dataBytes === 0) return icmpv4.getIdentifier(view, at) === icmpv4.KEEPALIVE_IDENTIFIER
  const patternAt = at + icmpv4.HEADER_LEN + TIMESTAMP_BYTES
  return dataBytes >= TIMESTAMP_BYTES + PATTERN_BYTES && view.getInt32(patternAt) === icmpv4.PROBE_PATTERN
}
