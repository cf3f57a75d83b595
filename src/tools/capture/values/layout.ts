// Where the headers of a frame lie. With these offsets, the accessors of `dataplane/wire` give its values.

import { icmpv4, icmpv6, ipv4, ipv6, tcp, udp } from '../../../../dataplane/headers.ts'
import { formatIpv4, formatIpv6, type Layer } from '../../../../dataplane/index.ts'

export interface Frame {
  readonly bytes: Uint8Array
  /** The header at byte 0. */
  readonly first: Layer
  /** Bytes of the whole frame; more than `bytes` holds if a snap length shortened it. */
  readonly wireLength?: number
}

/** An IP packet whose addresses were captured. Offsets count from the start of the view. */
export interface IpLayout {
  readonly version: 4 | 6
  readonly at: number
  /** The end according to its header, which may lie beyond the captured bytes. */
  readonly end: number
  /** `null` unless the packet is a fragment. */
  readonly fragmentOffsetBytes: number | null
  readonly transport: 'TCP' | 'UDP' | 'ICMP' | 'ICMPv6' | null
  /** 0 without a transport header. */
  readonly transportAt: number
  /** Captured bytes of the transport header, without options. */
  readonly transportHeaderBytes: number
}

export interface FrameLayout {
  readonly view: DataView
  /** The captured bytes of the frame are `view[start, limit)`. */
  readonly start: number
  readonly limit: number
  /** The IP packets that lie inside each other, the outermost first. */
  readonly packets: readonly IpLayout[]
  /** The packets in the quote of an ICMP error, the outermost first. */
  readonly quoted: readonly IpLayout[]
  /** The offset of a whole ARP packet. */
  readonly arpAt: number | null
  /** The header whose checksum is wrong for another reason than offload, such as `outer UDP`. */
  readonly wrongChecksum: string | null
}

/** A longer packet may be the result of coalescing (GRO), which leaves stale checksums. */
export const MAX_WIRE_PACKET_BYTES = 1500

/** TCP and UDP both begin with the two ports. */
const PORTS_BYTES = 4
const MAX_CACHED_ADDRESSES = 20_000
/** A capture repeats few addresses, and a `Map` finds a string much faster if it has seen that very string before. */
const ADDRESS_TEXTS = new Map<number | string, string>()

/** The headers of ICMP are as long as that of UDP. */
export function fixedHeaderBytes(transport: IpLayout['transport']): number {
  return transport === 'TCP' ? tcp.HEADER_LEN : udp.HEADER_LEN
}

export function hasPorts({ transport, transportHeaderBytes }: IpLayout): boolean {
  return (transport === 'TCP' || transport === 'UDP') && transportHeaderBytes >= PORTS_BYTES
}

/** Returns whether the packet is TCP, and was captured up to its window. */
export function hasTcpValues({ transport, transportHeaderBytes }: IpLayout): boolean {
  return transport === 'TCP' && transportHeaderBytes >= tcp.CHECKSUM_OFFSET
}

/** Returns `null` unless the packet has the whole header of a ping. */
export function echoKind(
  view: DataView,
  { transport, transportAt, transportHeaderBytes }: IpLayout,
): 'request' | 'reply' | null {
  if ((transport !== 'ICMP' && transport !== 'ICMPv6') || transportHeaderBytes < icmpv4.HEADER_LEN) return null
  const type = icmpv4.getType(view, transportAt)
  if (type === (transport === 'ICMP' ? icmpv4.TYPE_ECHO_REQUEST : icmpv6.TYPE_ECHO_REQUEST)) return 'request'
  return type === (transport === 'ICMP' ? icmpv4.TYPE_ECHO_REPLY : icmpv6.TYPE_ECHO_REPLY) ? 'reply' : null
}

export function sourceHost(view: DataView, { version, at }: IpLayout): string {
  return version === 4 ? ipv4Text(view, at + ipv4.SOURCE_OFFSET) : ipv6Text(view, at + ipv6.SOURCE_OFFSET)
}

export function destinationHost(view: DataView, { version, at }: IpLayout): string {
  return version === 4 ? ipv4Text(view, at + ipv4.DESTINATION_OFFSET) : ipv6Text(view, at + ipv6.DESTINATION_OFFSET)
}

/** The TTL of IPv4. */
export function hopLimit(view: DataView, { version, at }: IpLayout): number {
  return version === 4 ? ipv4.getTtl(view, at) : ipv6.getHopLimit(view, at)
}

function ipv4Text(view: DataView, at: number): string {
  const address = view.getInt32(at)
  return ADDRESS_TEXTS.get(address) ?? cached(address, formatIpv4(address))
}

function ipv6Text(view: DataView, at: number): string {
  const key = ipv6.addressKeyAt(view, at)
  return ADDRESS_TEXTS.get(key) ?? cached(key, formatIpv6(ipv6.addressAt(view, at)))
}

function cached(key: number | string, text: string): string {
  if (ADDRESS_TEXTS.size >= MAX_CACHED_ADDRESSES) ADDRESS_TEXTS.clear()
  ADDRESS_TEXTS.set(key, text)
  return text
}
