// The few fields by which an operator recognises an IP packet: addresses, ports, protocol, flags.
import { icmpv4, ipv4, ipv6, tcp, udp } from '../../../dataplane/headers.ts'
import type { FieldNote } from '../../../dataplane/index.ts'
import { frameLayout } from './dissect/dissect.ts'
import { destinationHost, echoKind, hasPorts, hasTcpValues, type IpLayout, sourceHost } from './values/layout.ts'
import { icmpTitle, tcpFlagNames } from './values/value-names.ts'

export interface PacketSummary {
  readonly source: string
  readonly destination: string
  /** `TCP`, `UDP`, `ICMP`, `ICMPv6`; without such a header `IPv4` or `IPv6`. */
  readonly protocol: string
  /** `null` unless the protocol has ports. */
  readonly sourcePort: number | null
  /** `null` unless the protocol has ports. */
  readonly destinationPort: number | null
  /** `null` unless it is an echo request or reply. */
  readonly echo: { readonly identifier: number; readonly isReply: boolean } | null
  /** The sequence number of a TCP segment with data, SYN or FIN; else `null`. */
  readonly sequence: number | null
  /** `ICMP echo request seq 3`, `TCP SYN,ACK`. */
  readonly text: string
}

/** Returns the layer that the version field names; `null` for another version. */
export function ipLayerByVersion(bytes: Uint8Array): 'ipv4' | 'ipv6' | null {
  const version = (bytes[0] ?? 0) >> 4
  return version === 4 ? 'ipv4' : version === 6 ? 'ipv6' : null
}

/** Accepts any bytes. Returns `null` unless they begin with an IP header. */
export function summarizePacket(packet: { bytes: Uint8Array; length: number } | null): PacketSummary | null {
  const first = packet && ipLayerByVersion(packet.bytes)
  if (packet === null || first === null) return null
  const { view, packets } = frameLayout({ bytes: packet.bytes, first, wireLength: packet.length })
  const [ip] = packets
  if (ip === undefined) return null
  const at = ip.transportAt
  const echo = echoKind(view, ip)
  return {
    source: sourceHost(view, ip),
    destination: destinationHost(view, ip),
    protocol: ip.transport ?? `IPv${ip.version}`,
    sourcePort: hasPorts(ip) ? udp.getSourcePort(view, at) : null,
    destinationPort: hasPorts(ip) ? udp.getDestinationPort(view, at) : null,
    echo: echo === null ? null : { identifier: icmpv4.getIdentifier(view, at), isReply: echo === 'reply' },
    sequence: takesSequenceNumbers(view, ip, packet.length) ? tcp.getSequence(view, at) : null,
    text: contentText(view, ip),
  }
}

function takesSequenceNumbers(view: DataView, ip: IpLayout, packetBytes: number): boolean {
  if (!hasTcpValues(ip)) return false
  const hasData = packetBytes > ip.transportAt + tcp.getHeaderBytes(view, ip.transportAt)
  return hasData || (tcp.getFlags(view, ip.transportAt) & (tcp.FLAG_SYN | tcp.FLAG_FIN)) !== 0
}

function contentText(view: DataView, ip: IpLayout): string {
  const { version, transport, transportAt: at } = ip
  if (ip.fragmentOffsetBytes) return `IPv${version} fragment at ${ip.fragmentOffsetBytes}`
  if (transport === null)
    return `IPv${version} protocol ${version === 4 ? ipv4.getProtocol(view, ip.at) : ipv6.getNextHeader(view, ip.at)}`
  if (hasTcpValues(ip)) return `TCP ${tcpFlagNames(tcp.getFlags(view, at)).join(',')}`.trimEnd()
  if (transport === 'TCP' || transport === 'UDP') return transport
  if (ip.transportHeaderBytes < icmpv4.CHECKSUM_OFFSET) return icmpTitle(transport, null, null)
  const title = icmpTitle(transport, icmpv4.getType(view, at), icmpv4.getCode(view, at))
  return echoKind(view, ip) === null ? title : `${title} seq ${icmpv4.getSequence(view, at)}`
}

/** Returns the first value of a field; `null` if it is missing or truncated. */
export function firstValue(notes: readonly FieldNote[], layer: string, name: string): string | null {
  return notes.find((note) => note.layer === layer && note.name === name)?.value || null
}
