// The result of a dissection, and what each header is for.
import type { FieldNote } from '../../../../dataplane/index.ts'

/**
 * The names are those of `FieldNote.layer`; code asks this table, and never takes a name apart.
 * `cooked` and `nflog`: written by a capture program. `label`: steers a packet through a network, between its link header
 * and its IP header. `rest`: bytes that belong to no header.
 */
const LAYERS_BY_KIND = {
  cooked: ['Linux cooked', 'Linux cooked v2'],
  nflog: ['NFLOG'],
  tun: ['virtio-net'],
  link: ['Ethernet', 'VLAN'],
  label: ['MPLS', 'NSH'],
  arp: ['ARP'],
  ip: ['IPv4', 'IPv6'],
  'ip-extension': ['IPv6 hop-by-hop', 'IPv6 routing', 'IPv6 fragment', 'IPv6 destination', 'IPv6 extension', 'AH'],
  icmp: ['ICMP', 'ICMPv6'],
  transport: ['TCP', 'UDP'],
  tunnel: ['VXLAN', 'VXLAN-GPE', 'Geneve', 'GRE'],
  rest: ['payload', 'padding'],
}

type HeaderKind = keyof typeof LAYERS_BY_KIND

export function isOfKind(header: { readonly layer: string } | undefined, ...kinds: HeaderKind[]): boolean {
  return header !== undefined && kinds.some((kind) => LAYERS_BY_KIND[kind].includes(header.layer))
}

/** Who writes bytes, as the object of "written by". */
export const WRITERS = {
  capture: 'the capture program',
  tun: 'the kernel or the daemon, at the TUN',
  link: 'the last hop',
  node: 'the sending node',
  vtep: 'the sending VTEP',
  sender: "the sender's kernel",
  router: 'every router',
  application: 'the sending program',
  unknown: 'an unknown sender',
} as const

export type ByteWriter = keyof typeof WRITERS

/** A header, or the bytes named `payload` or `padding`. */
export interface Header {
  /** `Ethernet`, `IPv4`, `VXLAN`, … */
  readonly layer: string
  /** `null` in a frame without a tunnel, and for the header of the outermost tunnel; `quoted` inside an ICMP error. */
  readonly side: 'outer' | 'inner' | 'quoted' | null
  /** Offset in the frame, in bytes. */
  readonly at: number
  readonly length: number
  readonly writer: ByteWriter
  /** In a truncated header they end with the first incomplete field. */
  readonly fields: readonly DissectedField[]
}

export interface DissectedField extends FieldNote {
  /** A checksum that the network card completes after the capture point. */
  readonly partial?: true
}

export type HeaderFields = Pick<Header, 'layer' | 'fields'>

export function isIpHeader(header: HeaderFields): boolean {
  return isOfKind(header, 'ip')
}

export function isTunnelHeader(header: HeaderFields): boolean {
  return isOfKind(header, 'tunnel')
}

/** Returns whether `header` begins a packet in a tunnel that has no header: IP directly in UDP or in IP. */
export function isBareInnerIp(header: HeaderFields, previous: HeaderFields | undefined): boolean {
  return isIpHeader(header) && (previous?.layer === 'UDP' || isOfKind(previous, 'ip', 'ip-extension'))
}

/** Returns whether a length field of the header is 0 because the packet is not segmented yet. */
export function omitsLength({ fields }: HeaderFields): boolean {
  return fields.some(({ omitted }) => omitted)
}

/** Returns the value of a field as text; empty if the header lacks it. */
export function fieldValue({ fields }: HeaderFields, name: string): string {
  return fields.find((field) => field.name === name)?.value ?? ''
}

/** Returns whether the header has all these fields, each without a problem. */
export function hasValid({ fields }: HeaderFields, ...names: string[]): boolean {
  return names.every((name) => fields.some((field) => field.name === name && field.problem === undefined))
}

/** Returns the bytes of a packet according to its IP header. */
export function announcedLength(ip: Header): number {
  return ip.layer === 'IPv4'
    ? Number(fieldValue(ip, 'totalLength'))
    : ip.length + Number(fieldValue(ip, 'payloadLength'))
}

export function marksFragment(header: HeaderFields): boolean {
  // "More fragments" is the lowest of the three flags of IPv4.
  const more = fieldValue(header, header.layer === 'IPv4' ? 'flags' : 'moreFragments')
  return Number(more) % 2 === 1 || Number(fieldValue(header, 'fragmentOffset')) > 0
}

export function fieldWriter(header: Header, { name }: FieldNote): ByteWriter {
  return isIpHeader(header) && ['ttl', 'hopLimit', 'checksum'].includes(name) ? 'router' : header.writer
}
