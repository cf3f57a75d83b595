// The few fields by which an operator recognises an IP packet: addresses, ports, protocol, flags.
import { describeLayers, type FieldNote } from '../../../dataplane/index.ts'
import { isOfKind } from './header-kinds.ts'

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

/** From the least significant bit on (RFC 9293 §3.1). */
const TCP_FLAGS = ['FIN', 'SYN', 'RST', 'PSH', 'ACK', 'URG', 'ECE', 'CWR']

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

/** The types of echo request and echo reply. */
const ECHO_TYPES: Readonly<Record<string, readonly number[]>> = { ICMP: [8, 0], ICMPv6: [128, 129] }

/** `fragmentation needed`, `type 13 code 0`; `protocol` is `ICMP` or `ICMPv6`. */
export function icmpName(protocol: string, type: number | string, code: number | string): string {
  return ICMP_NAMES[`${protocol} ${type} ${code}`] ?? ICMP_NAMES[`${protocol} ${type}`] ?? `type ${type} code ${code}`
}

/** `ICMP fragmentation needed`; `null` stands for a truncated field. */
export function icmpTitle(protocol: string, type: number | null, code: number | null): string {
  return `${protocol} ${icmpName(protocol, type ?? '?', code ?? '?')}`
}

/** The names of the bits that are set in the flags field of a TCP header. */
export function tcpFlagNames(bits: number): string[] {
  return TCP_FLAGS.filter((_, bit) => (bits >> bit) & 1)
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
  const notes = describeLayers(packet.bytes, 0, packet.bytes.length, first)
  const ip = notes[0]!.layer
  const source = firstValue(notes, ip, 'source')
  const destination = firstValue(notes, ip, 'destination')
  if (source === null || destination === null) return null
  const transport = notes.find((note) => isOfKind(note, 'transport', 'icmp')) ?? notes[0]!
  const protocol = transport.layer
  const field = (name: string) => {
    const value = firstValue(notes, protocol, name)
    return value === null ? null : Number(value)
  }
  const ports = { sourcePort: field('sourcePort'), destinationPort: field('destinationPort') }
  const summary = { source, destination, protocol, ...ports, echo: null, sequence: null, text: protocol }
  if (protocol === 'UDP') return summary
  if (protocol === ip) {
    const offsetBytes = 8 * Number(firstValue(notes, ip === 'IPv6' ? 'IPv6 fragment' : ip, 'fragmentOffset'))
    const what = offsetBytes > 0 ? `fragment at ${offsetBytes}` : `protocol ${field('protocol') ?? field('nextHeader')}`
    return { ...summary, text: `${ip} ${what}` }
  }
  if (protocol === 'TCP') {
    const flags = tcpFlagNames(field('flags') ?? 0)
    const hasData = packet.length > transport.at + 4 * (field('headerWords') ?? 0)
    const sequence = hasData || flags.includes('SYN') || flags.includes('FIN') ? field('sequence') : null
    return { ...summary, sequence, text: `TCP ${flags.join(',')}`.trimEnd() }
  }
  const type = field('type')
  const text = icmpTitle(protocol, type, field('code'))
  // An ICMP error can quote an echo request, whose fields have the same layer.
  const identifier = type !== null && ECHO_TYPES[protocol]?.includes(type) ? field('identifier') : null
  if (identifier === null) return { ...summary, text }
  const isReply = type === ECHO_TYPES[protocol]?.[1]
  return { ...summary, echo: { identifier, isReply }, text: `${text} seq ${field('sequence') ?? '?'}` }
}

/** Returns the first value of a field; `null` if it is missing or truncated. */
export function firstValue(notes: readonly FieldNote[], layer: string, name: string): string | null {
  return notes.find((note) => note.layer === layer && note.name === name)?.value || null
}
