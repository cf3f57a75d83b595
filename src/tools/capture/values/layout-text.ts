// The line for a usual frame. It equals the one that `frameSummary` makes of the frame's dissection.
import { icmpv4, tcp, udp, vxlan } from '../../../../dataplane/headers.ts'
import { destinationHost, type FrameLayout, type IpLayout, sourceHost } from './layout.ts'
import { icmpTitle, tcpFlagNames } from './value-names.ts'

const FLAG_TEXTS = Array.from({ length: 256 }, (_, bits) => tcpFlagNames(bits).join(' '))

/** Takes a result of `usualLayout`. */
export function usualSummary({ view, packets }: FrameLayout, arrow = '→'): string {
  const outer = packets[0]!
  const inner = packets[1]
  if (inner === undefined) return packetText(view, arrow, outer, transportText(view, arrow, outer))
  const payloadAt = outer.transportAt + udp.HEADER_LEN
  const isVxlan = outer.transport === 'UDP' && inner.at > payloadAt
  const tunnel = isVxlan ? ` VXLAN VNI ${vxlan.getVni(view, payloadAt)}` : transportText(view, arrow, outer)
  return `${packetText(view, arrow, inner, transportText(view, arrow, inner))} in ${packetText(view, arrow, outer, tunnel)}`
}

function packetText(view: DataView, arrow: string, packet: IpLayout, content: string): string {
  const fragment = packet.fragmentOffsetBytes === null ? '' : ' (fragment)'
  return `${sourceHost(view, packet)} ${arrow} ${destinationHost(view, packet)}${content}${fragment}`
}

function transportText(view: DataView, arrow: string, { transport, transportAt: at }: IpLayout): string {
  if (transport === null) return ''
  if (transport === 'ICMP' || transport === 'ICMPv6')
    return ` ${icmpTitle(transport, icmpv4.getType(view, at), icmpv4.getCode(view, at))}`
  const ports = `${udp.getSourcePort(view, at)} ${arrow} ${udp.getDestinationPort(view, at)}`
  return transport === 'UDP' ? ` UDP ${ports}` : ` TCP ${ports} [${FLAG_TEXTS[tcp.getFlags(view, at)]}]`
}
