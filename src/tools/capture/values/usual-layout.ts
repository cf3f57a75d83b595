// Finds the headers of a usual frame without describing a field: intact TCP, UDP or ping, in at most one of flannel's
// tunnels. It declines every other frame, so the dissection alone decides what is wrong with a packet.
import { areOptionsValid, ethernet, ipv4, ipv6, link, tcp, udp, vxlan } from '../../../../dataplane/headers.ts'
import { type Layer, VXLAN_PORT } from '../../../../dataplane/index.ts'
import { viewOf } from '../../../base/bytes.ts'
import { hasPlausibleChecksum, hasValidSum } from './checksums.ts'
import { echoKind, type Frame, type FrameLayout, fixedHeaderBytes, type IpLayout } from './layout.ts'

const NO_QUOTE: readonly IpLayout[] = []

/** Accepts any bytes. Returns `null` for an unusual frame, and for every frame in which the dissection finds a problem. */
export function usualLayout({ bytes, first, wireLength = 0 }: Frame): FrameLayout | null {
  return usualLayoutAt(viewOf(bytes), first, 0, bytes.length, wireLength > bytes.length)
}

/** As `usualLayout`, for the frame in `view[start, limit)`. */
export function usualLayoutAt(
  view: DataView,
  first: Layer,
  start: number,
  limit: number,
  isShortened: boolean,
): FrameLayout | null {
  const outer = readFirst(view, first, start, limit, isShortened)
  if (outer === null) return null
  const mayEndEarly = isShortened || outer.fragmentOffsetBytes !== null
  const end = Math.min(outer.end, limit)
  const payload = payloadOf(view, outer, end)
  if (payload === 'other-tunnel') return null
  let inner: IpLayout | null = null
  if (payload !== 'data') {
    const at = outer.transport === null ? outer.at + ipv4.HEADER_LEN : outer.transportAt + udp.HEADER_LEN
    inner = payload === 'ipv4' ? readIpv4(view, at, end, mayEndEarly) : readVxlan(view, at, end, mayEndEarly)
    if (inner === null || payloadOf(view, inner, Math.min(inner.end, end)) !== 'data') return null
    if (!mayEndEarly && inner.fragmentOffsetBytes === null && !hasPlausibleChecksum(view, inner, null)) return null
  }
  if (!mayEndEarly && !hasPlausibleChecksum(view, outer, inner)) return null
  const packets = inner === null ? [outer] : [outer, inner]
  return { view, start, limit, packets, quoted: NO_QUOTE, arpAt: null, wrongChecksum: null }
}

function payloadOf(view: DataView, packet: IpLayout, end: number): UdpPayload {
  if (packet.transport === 'UDP') return udpPayloadAt(view, packet.transportAt, end)
  // Of the usual packets, only IP in IP and later fragments lack a transport header.
  return packet.transport === null && !packet.fragmentOffsetBytes ? 'ipv4' : 'data'
}

function readFirst(view: DataView, first: Layer, at: number, end: number, mayEndEarly: boolean): IpLayout | null {
  if (end - at < ipv4.HEADER_LEN) return null
  switch (first) {
    case 'ethernet':
      return readIp(view, ethernet.getEtherType(view, at), at + ethernet.HEADER_LEN, end, mayEndEarly)
    case 'sll':
      return readIp(view, link.getSllEtherType(view, at), at + link.SLL_LEN, end, mayEndEarly)
    case 'sll2':
      return readIp(view, link.getSll2EtherType(view, at), at + link.SLL2_LEN, end, mayEndEarly)
    case 'ipv4':
      return readIpv4(view, at, end, mayEndEarly)
    case 'ipv6':
      return readIpv6(view, at, end, mayEndEarly)
    default:
      return null
  }
}

function readVxlan(view: DataView, at: number, end: number, mayEndEarly: boolean): IpLayout | null {
  const frameAt = at + vxlan.HEADER_LEN
  const ipAt = frameAt + ethernet.HEADER_LEN
  if (ipAt > end || (vxlan.getWord1(view, at) & 0xff) !== 0) return null
  return readIp(view, ethernet.getEtherType(view, frameAt), ipAt, end, mayEndEarly)
}

/** Reads what follows a link header, and skips one VLAN tag. */
function readIp(view: DataView, etherType: number, at: number, end: number, mayEndEarly: boolean): IpLayout | null {
  const isTagged = etherType === link.ETHERTYPE_VLAN && end - at >= link.VLAN_LEN
  const ipType = isTagged ? link.getVlanEtherType(view, at) : etherType
  const ipAt = isTagged ? at + link.VLAN_LEN : at
  if (ipType === ethernet.ETHERTYPE_IPV4) return readIpv4(view, ipAt, end, mayEndEarly)
  return ipType === ethernet.ETHERTYPE_IPV6 ? readIpv6(view, ipAt, end, mayEndEarly) : null
}

function readIpv4(view: DataView, at: number, limit: number, mayEndEarly: boolean): IpLayout | null {
  const payloadAt = at + ipv4.HEADER_LEN
  if (payloadAt > limit || ipv4.getVersion(view, at) !== 4 || ipv4.getHeaderBytes(view, at) !== ipv4.HEADER_LEN)
    return null
  const end = at + ipv4.getTotalLength(view, at)
  if (end <= payloadAt || (end > limit && !mayEndEarly) || !hasValidSum(view, at, payloadAt)) return null
  const word = ipv4.getFragmentWord(view, at) & ~ipv4.DONT_FRAGMENT
  const hasReservedFlag = (word & ~(ipv4.MORE_FRAGMENTS | ipv4.OFFSET_MASK)) !== 0
  if (hasReservedFlag) return null
  const fragmentOffsetBytes = word === 0 ? null : 8 * (word & ipv4.OFFSET_MASK)
  const protocol = ipv4.getProtocol(view, at)
  if (fragmentOffsetBytes || protocol === ipv4.PROTOCOL_IPIP) {
    return { version: 4, at, end, fragmentOffsetBytes, transport: null, transportAt: 0, transportHeaderBytes: 0 }
  }
  const packet = withTransport(4, at, end, fragmentOffsetBytes, protocol)
  return hasUsualTransport(view, packet, limit) ? packet : null
}

function readIpv6(view: DataView, at: number, limit: number, mayEndEarly: boolean): IpLayout | null {
  if (limit - at < ipv6.HEADER_LEN || ipv6.getVersion(view, at) !== 6) return null
  const end = at + ipv6.HEADER_LEN + ipv6.getPayloadLength(view, at)
  if (end > limit && !mayEndEarly) return null
  const packet = withTransport(6, at, end, null, ipv6.getNextHeader(view, at))
  return hasUsualTransport(view, packet, limit) ? packet : null
}

function withTransport(
  version: 4 | 6,
  at: number,
  end: number,
  fragmentOffsetBytes: number | null,
  protocol: number,
): IpLayout {
  const transport = transportOf(version, protocol)
  const transportAt = at + (version === 4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN)
  const transportHeaderBytes = fixedHeaderBytes(transport)
  return { version, at, end, fragmentOffsetBytes, transport, transportAt, transportHeaderBytes }
}

function transportOf(version: 4 | 6, protocol: number): IpLayout['transport'] {
  if (protocol === ipv4.PROTOCOL_TCP) return 'TCP'
  if (protocol === ipv4.PROTOCOL_UDP) return 'UDP'
  if (version === 4) return protocol === ipv4.PROTOCOL_ICMP ? 'ICMP' : null
  return protocol === ipv6.PROTOCOL_ICMPV6 ? 'ICMPv6' : null
}

function hasUsualTransport(view: DataView, packet: IpLayout, limit: number): boolean {
  const { transport, transportAt: at, transportHeaderBytes, end } = packet
  if (at + transportHeaderBytes > Math.min(end, limit)) return false
  if (transport === 'TCP') {
    const optionsAt = at + tcp.HEADER_LEN
    const headerEnd = at + tcp.getHeaderBytes(view, at)
    if (headerEnd < optionsAt || headerEnd > end || tcp.getReserved(view, at) !== 0) return false
    return headerEnd > limit || areOptionsValid(view, optionsAt, headerEnd)
  }
  if (transport === 'UDP') {
    const datagramEnd = at + udp.getLength(view, at)
    return packet.fragmentOffsetBytes === null ? datagramEnd === end : datagramEnd > end
  }
  return echoKind(view, packet) !== null
}

/**
 * A capture before UDP segmentation (GSO), or after coalescing (GRO), shows many tunnel packets behind one UDP header.
 * All but the last have the length of the first, and each may belong to another connection.
 */
export interface TunnelBatch {
  /** The packets behind the first one. */
  readonly later: readonly FrameLayout[]
  /** False if a snap length or damage hides some. */
  readonly isWhole: boolean
}

/** The padding of an Ethernet frame is shorter. */
const MIN_PACKET_BYTES = ipv4.HEADER_LEN + udp.HEADER_LEN

/** Takes a usual frame with its layout. Returns `null` unless it is a batch. */
export function tunnelBatch({ bytes }: Frame, { packets }: FrameLayout): TunnelBatch | null {
  const outer = packets[0]!
  const inner = packets[1]
  if (inner === undefined || outer.transport !== 'UDP' || outer.end - inner.end < MIN_PACKET_BYTES) return null
  const payloadAt = outer.transportAt + udp.HEADER_LEN
  const segmentBytes = inner.end - payloadAt
  const headerBytes = inner.at === payloadAt ? 0 : vxlan.HEADER_LEN
  const first = headerBytes === 0 ? 'ipv4' : 'ethernet'
  const later: FrameLayout[] = []
  for (let at = inner.end; at < outer.end; at += segmentBytes) {
    const end = Math.min(at + segmentBytes, outer.end)
    const frameAt = at + headerBytes
    const layout = usualLayout({ bytes: bytes.subarray(frameAt, end), first, wireLength: end - frameAt })
    if (layout === null) return { later, isWhole: false }
    later.push(layout)
  }
  return { later, isWhole: true }
}

/** RFC 7348 §5. */
export const IANA_VXLAN_PORT = 4789
export const GPE_PORT = 4790
/** RFC 8926 §3.3. */
export const GENEVE_PORT = 6081
const UDP_BACKEND_PORT = 8285

/** `other-tunnel`: only a dissection can tell. `ipv4`: a packet without a tunnel header, as flannel's udp backend sends it. */
export type UdpPayload = 'data' | 'vxlan' | 'ipv4' | 'other-tunnel'

/** The port of a tunnel is configurable, so its first bytes decide. The UDP header is whole, and the payload ends at `end`. */
export function udpPayloadAt(view: DataView, udpAt: number, end: number): UdpPayload {
  const at = udpAt + udp.HEADER_LEN
  const port = udp.getDestinationPort(view, udpAt)
  const holdsHeader = end - at >= vxlan.HEADER_LEN
  if (holdsHeader && vxlan.getWord0(view, at) === vxlan.WORD0) return 'vxlan'
  if (port === VXLAN_PORT || port === IANA_VXLAN_PORT) return 'other-tunnel'
  if (carriesIpv4(view, udpAt, end)) return 'ipv4'
  if (port === GPE_PORT || port === GENEVE_PORT) return 'other-tunnel'
  return holdsHeader && link.resemblesGpeOrGeneve(view, at) ? 'other-tunnel' : 'data'
}

/** DNS and QUIC often begin like IPv4, and in a large capture some of them also have its checksum by chance. */
function carriesIpv4(view: DataView, udpAt: number, end: number): boolean {
  const at = udpAt + udp.HEADER_LEN
  if (end - at < ipv4.HEADER_LEN || ipv4.getVersion(view, at) !== 4) return false
  const headerBytes = ipv4.getHeaderBytes(view, at)
  const packetBytes = ipv4.getTotalLength(view, at)
  if (headerBytes < ipv4.HEADER_LEN || headerBytes > Math.min(packetBytes, end - at)) return false
  if (!hasValidSum(view, at, at + headerBytes)) return false
  if (udp.getDestinationPort(view, udpAt) === UDP_BACKEND_PORT) return true
  const payloadBytes = udp.getLength(view, udpAt) - udp.HEADER_LEN
  const mayBeginBatch = packetBytes < payloadBytes && headerBytes === ipv4.HEADER_LEN
  return packetBytes === payloadBytes || mayBeginBatch
}
