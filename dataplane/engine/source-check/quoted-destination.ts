// An ICMP error comes from any router on the path, with an address that no table knows. The packet that it quotes tells
// which path that is (RFC 792, RFC 4443 §2.4 c).
import * as icmpv4 from '../../wire/icmpv4.ts'
import * as icmpv6 from '../../wire/icmpv6.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

export const NOT_QUOTED = -1

/** Returns the offset of the destination of the packet that an ICMP error quotes; {@link NOT_QUOTED} for other packets. */
export function quotedDestinationOf(view: DataView, packet: InnerPacket): number {
  const isIpv4 = packet.version === 4
  const icmp = packet.at + packet.ipBytes
  const quoted = icmp + icmpv4.HEADER_LEN
  const isWhole = quoted + (isIpv4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN) <= packet.at + packet.length
  if (packet.isFragment || !isWhole || ipv4.getVersion(view, quoted) !== packet.version) return NOT_QUOTED
  const type = icmpv4.getType(view, icmp)
  if (!isIpv4) {
    const isError = packet.protocol === ipv6.PROTOCOL_ICMPV6 && icmpv6.isError(type)
    return isError ? quoted + ipv6.DESTINATION_OFFSET : NOT_QUOTED
  }
  // A redirect is valid only from the first hop, and would change the routes of its receiver.
  const isError = packet.protocol === ipv4.PROTOCOL_ICMP && icmpv4.isError(type) && type !== icmpv4.TYPE_REDIRECT
  return isError ? quoted + ipv4.DESTINATION_OFFSET : NOT_QUOTED
}
