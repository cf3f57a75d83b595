// The step "check": a whole IP packet whose virtio-net header matches it, with a destination that a lease may cover.

import type { DropReason } from '../../drop-reason.ts'
import type { Encapsulation } from '../../encap/encapsulation.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6Fragment from '../../wire/ipv6-fragment.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { MAX_HEADER_BYTES } from '../offload/segment.ts'

// First bits of addresses that never belong to a lease: 169.254.0.0/16, ff00::/8, fe80::/10.
const IPV4_LINK_LOCAL = 0xa9fe
const IPV6_MULTICAST = 0xff
const IPV6_LINK_LOCAL = 0x3fa

/**
 * Parses the `length` bytes at `at`, their virtio-net header in front of them, into `packet`. `null` when it passes.
 */
export function checkOutbound(view: DataView, packet: InnerPacket, at: number, length: number): DropReason | null {
  const flaw = packet.read(view, at, length)
  if (flaw !== null) return flaw
  if (isLinkLocalOrMulticast(view, packet)) return 'link-local-or-multicast'
  const vnet = vnetOf(at)
  if (gsoTypeOf(view, at) !== virtioNet.GSO_NONE) {
    if (gsoSizeOf(view, packet, length) === 0) return 'vnet-inconsistent'
    return packet.headerBytes > MAX_HEADER_BYTES ? 'headers-too-long' : null
  }
  if ((virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM) === 0) return null
  const start = virtioNet.getChecksumStart(view, vnet)
  const field = start + virtioNet.getChecksumOffset(view, vnet)
  return start < packet.ipBytes || field + 2 > packet.length ? 'vnet-inconsistent' : null
}

/** Multicast, broadcast and link-local packets of the host: no lease covers them. */
function isLinkLocalOrMulticast(view: DataView, packet: InnerPacket): boolean {
  const destination = view.getUint32(destinationOf(packet))
  if (packet.version === 4) return destination >>> 28 >= 14 || destination >>> 16 === IPV4_LINK_LOCAL
  return destination >>> 24 === IPV6_MULTICAST || destination >>> 22 === IPV6_LINK_LOCAL
}

/**
 * Payload bytes of each segment of `packet`, parsed from a read of `length` bytes; 0 unless it is a super-packet whose
 * type, sizes and headers agree. `hdr_len` is ignored: kernels fill it with other values.
 */
export function gsoSizeOf(view: DataView, packet: InnerPacket, length: number): number {
  const gsoType = gsoTypeOf(view, packet.at)
  if (gsoType === virtioNet.GSO_NONE) return 0
  const gsoTcp = packet.version === 4 ? virtioNet.GSO_TCPV4 : virtioNet.GSO_TCPV6
  if (gsoType !== (packet.protocol === ipv4.PROTOCOL_TCP ? gsoTcp : virtioNet.GSO_UDP_L4)) return 0
  if (packet.headerBytes === 0 || packet.headerBytes === length || packet.length !== length) return 0
  return virtioNet.getGsoSize(view, vnetOf(packet.at))
}

/**
 * Returns whether the packet is a datagram of the tunnel itself. A route that leads a peer's public address into the device
 * would have it encapsulated again without end; the kernel's VTEP refuses such a route as circular.
 */
export function isTunnelDatagram(
  view: DataView,
  packet: InnerPacket,
  table: ForwardingTable,
  entry: number,
  { ipProtocol }: Encapsulation,
): boolean {
  const hasItsProtocol =
    ipProtocol === undefined ? isUdpToPort(view, packet, table.port(entry)) : packet.protocol === ipProtocol
  if (!hasItsProtocol) return false
  const to = destinationOf(packet)
  return (
    (packet.version === 4 ? table.peers.indexOf(view.getInt32(to)) : table.peers.indexOfIpv6(view, to)) !== NO_ENTRY
  )
}

function isUdpToPort(view: DataView, packet: InnerPacket, port: number): boolean {
  const { at, ipBytes } = packet
  if (packet.protocol !== ipv4.PROTOCOL_UDP && !packet.isFragment) return false
  if (packet.isLaterFragment) return false
  const hasFragmentHeader = packet.version === 6 && packet.isFragment
  const header = at + ipBytes + (hasFragmentHeader ? ipv6Fragment.HEADER_LEN : 0)
  return header + udp.HEADER_LEN <= at + packet.length && udp.getDestinationPort(view, header) === port
}

/** Returns the entry of the table that covers the packet's destination, or NO_ENTRY. */
export function entryOf(view: DataView, packet: InnerPacket, table: ForwardingTable): number {
  const destination = destinationOf(packet)
  return packet.version === 4 ? table.lookup(view.getInt32(destination)) : table.lookupIpv6(view, destination)
}

/** Offset of the destination address. */
export function destinationOf(packet: InnerPacket): number {
  return packet.addressesAt + packet.addressBytes / 2
}

/** GSO type of the packet at `at` without the ECN bit, which only says that CWR may be set. */
export function gsoTypeOf(view: DataView, at: number): number {
  return virtioNet.getGsoType(view, vnetOf(at)) & ~virtioNet.GSO_ECN
}

/** Offset of the virtio-net header of the packet at `at`. */
export function vnetOf(at: number): number {
  return at - virtioNet.HEADER_LEN
}
