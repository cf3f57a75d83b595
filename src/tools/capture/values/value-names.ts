// The names of TCP's flags and of ICMP's messages, and the line that sums up a usual frame.
import { icmpv4, tcp, udp, vxlan } from '../../../../dataplane/headers.ts'
import { destinationHost, type FrameLayout, type IpLayout, sourceHost } from './layout.ts'

/** From the least significant bit on (RFC 9293 §3.1). */
const TCP_FLAGS = ['FIN', 'SYN', 'RST', 'PSH', 'ACK', 'URG', 'ECE', 'CWR']
const FLAG_NAMES = Array.from({ length: 256 }, (_, bits) => TCP_FLAGS.filter((_name, bit) => (bits >> bit) & 1))

/** By type, or type and code (RFC 792, RFC 4443, RFC 4861). */
const ICMP_NAMES: Readonly<Record<string, string>> = {
  'ICMP 0': 'echo reply',
  'ICMP 3': 'destination unreachable',
  'ICMP 3 0': 'network unreachable',
  'ICMP 3 1': 'host unreachable',
  'ICMP 3 3': 'port unreachable',
  'ICMP 3 4': 'fragmentation needed',
  'ICMP 5': 'redirect',
  'ICMP 8': 'echo request',
  'ICMP 11': 'time exceeded',
  'ICMPv6 1': 'destination unreachable',
  'ICMPv6 1 4': 'port unreachable',
  'ICMPv6 2': 'packet too big',
  'ICMPv6 3': 'time exceeded',
  'ICMPv6 128': 'echo request',
  'ICMPv6 129': 'echo reply',
  'ICMPv6 133': 'router solicitation',
  'ICMPv6 134': 'router advertisement',
  'ICMPv6 135': 'neighbour solicitation',
  'ICMPv6 136': 'neighbour advertisement',
  'ICMPv6 143': 'multicast listener report',
}

/** `fragmentation needed`, `type 13 code 0`; `protocol` is `ICMP` or `ICMPv6`. */
export function icmpName(protocol: string, type: number | string, code: number | string): string {
  return ICMP_NAMES[`${protocol} ${type} ${code}`] ?? ICMP_NAMES[`${protocol} ${type}`] ?? `type ${type} code ${code}`
}

/** `ICMP fragmentation needed`; `null` stands for a truncated field. */
export function icmpTitle(protocol: string, type: number | null, code: number | null): string {
  return `${protocol} ${icmpName(protocol, type ?? '?', code ?? '?')}`
}

export function tcpFlagNames(bits: number): readonly string[] {
  return FLAG_NAMES[bits & 0xff]!
}

const FLAG_TEXTS = FLAG_NAMES.map((names) => names.join(' '))

/** Takes a result of `usualLayout`. The line equals the one that `frameSummary` makes of the frame's dissection. */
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
