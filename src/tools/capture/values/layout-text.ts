// The line for a usual frame. It equals the one that `frameSummary` makes of the frame's dissection.
import { icmpv4, tcp, udp, vxlan } from '../../../../dataplane/headers.ts'
import { destinationHost, type FrameLayout, type IpLayout, sourceHost } from './layout.ts'
import { icmpTitle, tcpFlagNames } from './value-names.ts'

const FLAG_TEXTS = Array.from({ length: 256 }, (_, bits) => tcpFlagNames(bits).join(' '))

/** Takes a result of `usualLayout`. */
export function usualSummary({ view, packets }: FrameLayout): string {
  const outer = packets[0]!
  const inner = packets[1]
  if (inner === undefined) return packetText(view, outer, transportText(view, outer))
  const payloadAt = outer.transportAt + udp.HEADER_LEN
  const isVxlan = outer.transport === 'UDP' && inner.at > payloadAt
  const tunnel = isVxlan ? ` VXLAN VNI ${vxlan.getVni(view, payloadAt)}` : transportText(view, outer)
  return `${packetText(view, inner, transportText(view, inner))} in ${packetText(view, outer, tunnel)}`
}

function packetText(view: DataView, packet: IpLayout, content: string): string {
  const fragment = packet.fragmentOffsetBytes === null ? '' : ' (fragment)'
  return `${sourceHost(view, packet)} → ${destinationHost(view, packet)}${content}${fragment}`
}

function transportText(view: DataView, { transport, transportAt: at }: IpLayout): string {
  if (transport === null) return ''
  if (transport === 'ICMP' || transport === 'ICMPv6')
    return ` ${icmpTitle(transport, icmpv4.getType(view, at), icmpv4.getCode(view, at))}`
  const ports = `${udp.getSourcePort(view, at)} → ${udp.getDestinationPort(view, at)}`
  return transport === 'UDP' ? ` UDP ${ports}` : ` TCP ${ports} [${FLAG_TEXTS[tcp.getFlags(view, at)]}]`
}
