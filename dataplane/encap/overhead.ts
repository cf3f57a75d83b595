// Bytes that each encapsulation adds to an inner packet on the underlay, computed from the headers themselves.
import * as ethernet from '../wire/ethernet.ts'
import * as ipv4 from '../wire/ipv4.ts'
import * as ipv6 from '../wire/ipv6.ts'
import * as udp from '../wire/udp.ts'
import * as vxlan from '../wire/vxlan.ts'

/** Between the outer and the inner IP header: the UDP header, which the kernel writes, and the engine's tunnel header. */
export const TUNNEL_HEADERS = {
  vxlan: { udpBytes: udp.HEADER_LEN, headerBytes: vxlan.HEADER_LEN + ethernet.HEADER_LEN },
  udp: { udpBytes: udp.HEADER_LEN, headerBytes: 0 },
  ipip: { udpBytes: 0, headerBytes: 0 },
} as const

/** An encapsulation of the engine. */
export type TunnelName = keyof typeof TUNNEL_HEADERS

/** Over IPv4. */
export const IPV4_OVERHEAD_BYTES = overheadOver(ipv4.HEADER_LEN)

/** Over IPv6. */
export const IPV6_OVERHEAD_BYTES = overheadOver(ipv6.HEADER_LEN)

function overheadOver(outerBytes: number): Readonly<Record<TunnelName, number>> {
  const of = (name: TunnelName) => outerBytes + TUNNEL_HEADERS[name].udpBytes + TUNNEL_HEADERS[name].headerBytes
  return { vxlan: of('vxlan'), udp: of('udp'), ipip: of('ipip') }
}
