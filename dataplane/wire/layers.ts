// Walks a packet from the outside in and describes every header, for traces, the lab and captures. Accepts any bytes,
// truncated or hostile, and never throws. Every step of the walk advances by a header, so that it ends.
import * as arp from './arp.ts'
import * as ethernet from './ethernet.ts'
import { describeFields, type Field, type FieldNote, hexOf, lengthOf, limitOf, offsetOf } from './field.ts'
import * as icmpv4 from './icmpv4.ts'
import * as icmpv6 from './icmpv6.ts'
import type { IpContext } from './internet-checksum.ts'
import * as ipv4 from './ipv4.ts'
import * as ipv6 from './ipv6.ts'
import * as extension from './ipv6-extension.ts'
import * as fragment from './ipv6-fragment.ts'
import * as link from './link-headers.ts'
import * as tcp from './tcp.ts'
import * as udp from './udp.ts'
import * as virtioNet from './virtio-net.ts'
import * as vxlan from './vxlan.ts'

export type Layer = keyof typeof LAYERS

/** Default UDP port of VXLAN: that of Linux and flannel, not IANA's 4789. */
export const VXLAN_PORT = 8472

/** Bytes to describe as one layer, and facts of the layers around them. */
interface Stretch {
  readonly buf: Uint8Array
  readonly view: DataView
  readonly at: number
  readonly end: number
  /** Set by the IP layer; absent when the walk starts further in. */
  readonly ipContext: IpContext | undefined
  /**
   * The end is missing, and that is not an error: the quote in an ICMP error, or the first of several fragments.
   */
  readonly mayEndEarly: boolean
  /** The IP packet around these bytes has no length in its header. */
  readonly omitsLength?: boolean
  readonly vxlanPort: number
  /** Most headers of the walk, and most extension headers of one IPv6 packet. */
  readonly mostHeaders: number
}

/** The notes of a layer, and the layer behind it (`null`: unknown bytes). */
interface Described {
  readonly notes: readonly FieldNote[]
  readonly next: Layer | null
  readonly rest: Stretch
}

/**
 * Describes all layers of `buf[at, end)`, starting with `first`, and the payload and padding behind them. It knows
 * Ethernet → ARP, IPv4, IPv6 (with its extension headers) → ICMP (with the packet it quotes), TCP, UDP → VXLAN
 * (on `vxlanPort`) → Ethernet → … With `mayEndEarly` a snap length has removed the end, which is then not a problem.
 * The bytes behind `mostHeaders` headers are payload.
 */
export function describeLayers(
  buf: Uint8Array,
  at: number,
  end: number,
  first: Layer,
  vxlanPort: number = VXLAN_PORT,
  mayEndEarly = false,
  mostHeaders = Number.POSITIVE_INFINITY,
): FieldNote[] {
  const view = new DataView(buf.buffer, buf.byteOffset, buf.byteLength)
  const notes: FieldNote[] = []
  let layer: Layer | null = first
  let stretch: Stretch = {
    buf,
    view,
    at,
    end: limitOf(buf, end),
    ipContext: undefined,
    mayEndEarly,
    vxlanPort,
    mostHeaders,
  }
  for (let count = 0; layer !== null && count < mostHeaders; count++) {
    const described: Described = LAYERS[layer](stretch)
    notes.push(...described.notes.filter((note) => !(stretch.mayEndEarly && note.problem === 'truncated')))
    layer = described.next
    stretch = described.rest
  }
  notes.push(...describeRest(stretch.at, stretch.end, 'payload', 'bytes that the headers carry'))
  return notes
}

function describeRest(at: number, end: number, name: string, about: string): FieldNote[] {
  const length = end - at
  return length <= 0 ? [] : [{ layer: name, name: 'bytes', at, length, value: String(length), about }]
}

const LAYERS = {
  'virtio-net': walkVirtioNet,
  ethernet: walkEthernet,
  vlan: walkLinkHeader('VLAN', link.VLAN_FIELDS),
  sll: walkLinkHeader('Linux cooked', link.SLL_FIELDS),
  sll2: walkLinkHeader('Linux cooked v2', link.SLL2_FIELDS),
  mpls: walkVarying(link.describeMpls),
  nsh: walkVarying(link.describeNsh),
  nflog: walkVarying(link.describeNflog),
  arp: walkArp,
  ipv4: walkIpv4,
  ipv6: walkIpv6,
  icmpv4: walkIcmpv4,
  icmpv6: walkIcmpv6,
  udp: walkUdp,
  tcp: walkTcp,
  vxlan: walkVxlan,
  'vxlan-gpe': walkVarying(link.describeGpe),
  geneve: walkVarying(link.describeGeneve),
  gre: walkVarying(link.describeGre),
  /** Bytes of an unknown format. */
  data: (stretch: Stretch): Described => ({ notes: [], next: null, rest: stretch }),
} as const satisfies Readonly<Record<string, (stretch: Stretch) => Described>>

/** Returns whether a whole minimal header is available. */
function holds(stretch: Stretch, headerBytes: number): boolean {
  return stretch.end - stretch.at >= headerBytes
}

/** The bytes behind a header of that length. */
function behind(stretch: Stretch, headerBytes: number): Stretch {
  return { ...stretch, at: Math.min(stretch.at + headerBytes, Math.max(stretch.at, stretch.end)) }
}

function walkVirtioNet(stretch: Stretch): Described {
  const { buf, view, at, end } = stretch
  const notes = virtioNet.describe(buf, at, end)
  const rest = behind(stretch, virtioNet.HEADER_LEN)
  if (!holds(stretch, virtioNet.HEADER_LEN)) return { notes, next: null, rest }
  const next = rest.at < end && ipv6.getVersion(view, rest.at) === 6 ? 'ipv6' : 'ipv4'
  const pending = (virtioNet.getFlags(view, at) & virtioNet.FLAG_NEEDS_CSUM) !== 0
  return { notes, next, rest: { ...rest, ipContext: { source: 0, destination: 0, partial: false, pending } } }
}

function walkEthernet(stretch: Stretch): Described {
  const { buf, view, at, end } = stretch
  const notes = ethernet.describe(buf, at, end)
  const next = holds(stretch, ethernet.HEADER_LEN) ? LAYER_OF_ETHERTYPE[ethernet.getEtherType(view, at)] : undefined
  return { notes, next: next ?? null, rest: behind(stretch, ethernet.HEADER_LEN) }
}

function walkLinkHeader(name: string, fields: readonly Field[]): (stretch: Stretch) => Described {
  const headerBytes = lengthOf(fields)
  const etherType = offsetOf(fields, 'etherType')
  return (stretch) => {
    const { buf, view, at, end } = stretch
    const next = holds(stretch, headerBytes) ? LAYER_OF_ETHERTYPE[view.getUint16(at + etherType)] : undefined
    return { notes: describeFields(name, fields, buf, at, end), next: next ?? null, rest: behind(stretch, headerBytes) }
  }
}

function walkVarying(describe: link.DescribeVarying): (stretch: Stretch) => Described {
  return (stretch) => {
    const { notes, length, etherType = 0 } = describe(stretch.buf, stretch.at, stretch.end)
    const carried = etherType === link.ETHERTYPE_ETHERNET ? 'ethernet' : LAYER_OF_ETHERTYPE[etherType]
    const rest = { ...behind(stretch, length), ipContext: undefined }
    return { notes, next: holds(stretch, length) ? (carried ?? null) : null, rest }
  }
}

function walkArp(stretch: Stretch): Described {
  const { buf, at, end } = stretch
  const rest = behind(stretch, arp.HEADER_LEN)
  const padding = describeRest(rest.at, end, 'padding', 'bytes behind the end of the ARP packet')
  return { notes: [...arp.describe(buf, at, end), ...padding], next: null, rest: { ...rest, end: rest.at } }
}

const LAYER_OF_ETHERTYPE: Readonly<Record<number, Layer>> = {
  [ethernet.ETHERTYPE_IPV4]: 'ipv4',
  [ethernet.ETHERTYPE_ARP]: 'arp',
  [ethernet.ETHERTYPE_IPV6]: 'ipv6',
  [link.ETHERTYPE_VLAN]: 'vlan',
  [link.ETHERTYPE_SERVICE_VLAN]: 'vlan',
  [link.ETHERTYPE_MPLS]: 'mpls',
  [link.ETHERTYPE_MPLS_MULTICAST]: 'mpls',
  [link.ETHERTYPE_NSH]: 'nsh',
}

const LAYER_OF_PROTOCOL: Readonly<Record<number, Layer>> = {
  [ipv4.PROTOCOL_ICMP]: 'icmpv4',
  [ipv4.PROTOCOL_TCP]: 'tcp',
  [ipv4.PROTOCOL_UDP]: 'udp',
  [ipv6.PROTOCOL_ICMPV6]: 'icmpv6',
}

/** The layer inside an IP packet; each family has its own ICMP. */
function layerOf(protocol: number, foreign: Layer): Layer | null {
  const layer = LAYER_OF_PROTOCOL[protocol] ?? null
  return layer === foreign ? null : layer
}

/** Largest value of a length field. */
const MAX_LENGTH = 0xffff

/**
 * Returns whether a length of 0 stands for the rest of the frame. Linux writes it into packets above 64 KiB (BIG TCP),
 * Windows into every TCP packet that the network card segments.
 */
function mayOmitLength({ at, end, mayEndEarly }: Stretch, protocol: number): boolean {
  return protocol === ipv4.PROTOCOL_TCP || mayEndEarly || end - at > MAX_LENGTH
}

/** Marks the length field among the notes of a header, if the header omits its length. */
function markLength(notes: FieldNote[], name: string, omitsLength: boolean): FieldNote[] {
  if (!omitsLength) return notes
  const about = '0 in a packet that is not segmented yet: it ends with the frame'
  return notes.map((note) => {
    return note.name === name
      ? { layer: note.layer, name, at: note.at, length: note.length, value: note.value, about, omitted: true }
      : note
  })
}

function walkIpv4(stretch: Stretch): Described {
  const { buf, view, at, end, mayEndEarly } = stretch
  const omitsLength =
    holds(stretch, ipv4.HEADER_LEN) &&
    ipv4.getTotalLength(view, at) === 0 &&
    mayOmitLength(stretch, ipv4.getProtocol(view, at))
  const notes = markLength(ipv4.describe(buf, at, end, mayEndEarly, omitsLength), 'totalLength', omitsLength)
  const lost = { notes, next: null, rest: behind(stretch, ipv4.HEADER_LEN) }
  if (!holds(stretch, ipv4.HEADER_LEN)) return lost
  const headerBytes = ipv4.getHeaderBytes(view, at)
  const totalLength = omitsLength ? end - at : ipv4.getTotalLength(view, at)
  if (ipv4.getVersion(view, at) !== 4 || headerBytes < ipv4.HEADER_LEN || totalLength < headerBytes) return lost
  const packetEnd = Math.min(end, at + totalLength)
  const word = ipv4.getFragmentWord(view, at)
  const fragment = (word & (ipv4.MORE_FRAGMENTS | ipv4.OFFSET_MASK)) !== 0
  const ipContext = {
    source: ipv4.getSource(view, at),
    destination: ipv4.getDestination(view, at),
    partial: fragment || mayEndEarly || omitsLength || packetEnd < at + totalLength,
    pending: stretch.ipContext?.pending === true,
  }
  // A later fragment has no transport header: its first bytes are payload.
  const later = (word & ipv4.OFFSET_MASK) !== 0
  return {
    notes: [...notes, ...describeRest(packetEnd, end, 'padding', 'bytes behind the end of the IPv4 packet')],
    next: later ? null : layerOf(ipv4.getProtocol(view, at), 'icmpv6'),
    rest: {
      ...behind({ ...stretch, end: packetEnd }, headerBytes),
      ipContext,
      omitsLength,
      mayEndEarly: mayEndEarly || fragment,
    },
  }
}

function walkIcmpv4(stretch: Stretch): Described {
  const { buf, view, at, end } = stretch
  const notes = icmpv4.describe(buf, at, end, stretch.ipContext?.partial === true)
  const rest = behind(stretch, icmpv4.HEADER_LEN)
  const quotes = holds(stretch, icmpv4.HEADER_LEN) && icmpv4.isError(icmpv4.getType(view, at))
  return quotes ? { notes, next: 'ipv4', rest: { ...rest, mayEndEarly: true } } : { notes, next: null, rest }
}

function walkIpv6(stretch: Stretch): Described {
  const { buf, view, at, end, mayEndEarly } = stretch
  const notes = ipv6.describe(buf, at, end, mayEndEarly)
  let rest = behind(stretch, ipv6.HEADER_LEN)
  if (!holds(stretch, ipv6.HEADER_LEN) || ipv6.getVersion(view, at) !== 6) return { notes, next: null, rest }
  const nextHeader = ipv6.getNextHeader(view, at)
  const isEmpty = nextHeader === extension.NO_NEXT_HEADER || rest.at === end
  const omitsLength = ipv6.getPayloadLength(view, at) === 0 && !isEmpty && mayOmitLength(stretch, nextHeader)
  const announced = omitsLength ? end : rest.at + ipv6.getPayloadLength(view, at)
  rest = { ...rest, end: Math.min(end, announced) }
  const inside = walkExtensions(rest, nextHeader)
  const ipContext = {
    source: ipv6.getSource(view, at),
    destination: ipv6.getDestination(view, at),
    partial: mayEndEarly || omitsLength || inside.fragment || inside.routed || rest.end < announced,
    pending: stretch.ipContext?.pending === true,
  }
  const padding = describeRest(rest.end, end, 'padding', 'bytes behind the end of the IPv6 packet')
  return {
    notes: [...markLength(notes, 'payloadLength', omitsLength), ...inside.notes, ...padding],
    next: inside.later ? null : layerOf(inside.protocol, 'icmpv4'),
    rest: { ...rest, at: inside.at, ipContext, omitsLength, mayEndEarly: mayEndEarly || inside.fragment },
  }
}

/** Describes the extension headers at the beginning of a stretch and returns what they imply for the rest. */
function walkExtensions({ buf, view, at, end, mayEndEarly, mostHeaders }: Stretch, first: number) {
  const inside = { notes: [] as FieldNote[], at, protocol: first, fragment: false, later: false, routed: false }
  for (let count = 0; extension.isExtension(inside.protocol) && count < mostHeaders; count++) {
    const kind = inside.protocol
    inside.notes.push(...extension.describe(buf, inside.at, end, kind, mayEndEarly))
    const bytes = extension.bytesAt(view, inside.at, end, kind)
    if (bytes === 0) return { ...inside, at: end }
    if (kind === extension.ROUTING && extension.getSegmentsLeft(view, inside.at) > 0) inside.routed = true
    if (kind === extension.FRAGMENT) {
      inside.later = fragment.getOffsetBytes(view, inside.at) > 0
      inside.fragment ||= inside.later || fragment.getMoreFragments(view, inside.at) === 1
    }
    inside.protocol = extension.getNext(view, inside.at)
    inside.at += bytes
    // A later fragment starts with payload, not with a header.
    if (inside.later) break
  }
  return inside
}

function walkIcmpv6(stretch: Stretch): Described {
  const { buf, view, at, end } = stretch
  const notes = icmpv6.describe(buf, at, end, stretch.ipContext)
  const type = holds(stretch, icmpv6.HEADER_LEN) ? icmpv6.getType(view, at) : icmpv6.TYPE_ECHO_REQUEST
  const rest = behind(stretch, icmpv6.isNeighbour(type) ? icmpv6.NEIGHBOUR_LEN : icmpv6.HEADER_LEN)
  return icmpv6.isError(type)
    ? { notes, next: 'ipv6', rest: { ...rest, mayEndEarly: true } }
    : { notes, next: null, rest }
}

function walkTcp(stretch: Stretch): Described {
  const { buf, view, at, end } = stretch
  const notes = tcp.describe(buf, at, end, stretch.ipContext)
  const headerBytes = holds(stretch, tcp.HEADER_LEN) ? Math.max(tcp.HEADER_LEN, tcp.getHeaderBytes(view, at)) : end - at
  return { notes, next: null, rest: behind(stretch, headerBytes) }
}

function walkUdp(stretch: Stretch): Described {
  const { buf, view, at, end, vxlanPort } = stretch
  const omitsLength = stretch.omitsLength === true && holds(stretch, udp.HEADER_LEN) && udp.getLength(view, at) === 0
  const notes = markLength(udp.describe(buf, at, end, stretch.ipContext), 'length', omitsLength)
  const tunnel = holds(stretch, udp.HEADER_LEN) && udp.getDestinationPort(view, at) === vxlanPort
  const rest = behind(stretch, udp.HEADER_LEN)
  if (!tunnel) return { notes, next: null, rest }
  return { notes, next: holds(rest, vxlan.HEADER_LEN) && link.isGpe(buf, rest.at) ? 'vxlan-gpe' : 'vxlan', rest }
}

function walkVxlan(stretch: Stretch): Described {
  const { buf, at, end, mayEndEarly } = stretch
  const notes = vxlan.describe(buf, at, end, mayEndEarly)
  const frame = holds(stretch, vxlan.HEADER_LEN + ethernet.HEADER_LEN)
  return {
    notes,
    next: frame ? 'ethernet' : null,
    rest: { ...behind(stretch, vxlan.HEADER_LEN), ipContext: undefined },
  }
}

const BYTES_PER_LINE = 16

/**
 * Lines of 16 bytes: offset in hex, the bytes in two groups of eight, and printable ASCII characters.
 * `0010  40 00 40 11 b7 5c c0 a8  38 0b c0 a8 38 0c d4 31  |@.@..\..8...8..1|`
 * @param firstOffset the offset that is printed for the byte at `at`
 */
export function hexDump(buf: Uint8Array, at: number, end: number, firstOffset = 0): string[] {
  const limit = limitOf(buf, end)
  const lines: string[] = []
  for (let start = at; start < limit; start += BYTES_PER_LINE) {
    const bytes = buf.subarray(start, Math.min(start + BYTES_PER_LINE, limit))
    const half = BYTES_PER_LINE / 2
    const groups = [bytes.subarray(0, half), bytes.subarray(half)].map((group) =>
      hexOf(group, ' ').padEnd(half * 3 - 1),
    )
    const ascii = Array.from(bytes, (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('')
    lines.push(`${(firstOffset + start - at).toString(16).padStart(4, '0')}  ${groups.join('  ')}  |${ascii}|`)
  }
  return lines
}
