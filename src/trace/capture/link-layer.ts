// The link types of capture files (tcpdump.org/linktypes.html): where the IP packet begins in each.
import type { CapturedPacket } from './captured-packet.ts'

export const LINKTYPE_ETHERNET = 1

interface LinkType {
  readonly name: string
  readonly headerBytes: number
  /** Offset of the EtherType; without one, the IP version field decides. */
  readonly etherTypeAt?: number
}

const LINK_TYPES: Readonly<Record<number, LinkType>> = {
  0: { name: 'BSD loopback', headerBytes: 4 },
  [LINKTYPE_ETHERNET]: { name: 'Ethernet', headerBytes: 14, etherTypeAt: 12 },
  12: { name: 'raw IP', headerBytes: 0 }, // DLT_RAW, which some programs write in place of 101
  101: { name: 'raw IP', headerBytes: 0 },
  108: { name: 'OpenBSD loopback', headerBytes: 4 },
  113: { name: 'Linux cooked capture', headerBytes: 16, etherTypeAt: 14 },
  228: { name: 'raw IPv4', headerBytes: 0 },
  229: { name: 'raw IPv6', headerBytes: 0 },
  276: { name: 'Linux cooked capture v2', headerBytes: 20, etherTypeAt: 0 },
}

/** By the version field of the IP header. */
export const IP_ETHERTYPES: Readonly<Record<number, number>> = { 4: 0x0800, 6: 0x86dd }
/** IEEE 802.1Q and 802.1ad. */
const VLAN_ETHERTYPES = [0x8100, 0x88a8]
const VLAN_TAG_BYTES = 4
const VLAN_ETHERTYPE_AT = 2

export interface LinkPayload {
  /** Such as `Ethernet` or `Linux cooked capture v2`. */
  readonly linkName: string
  /** Bytes of the link header and of any VLAN tags. */
  readonly headerBytes: number
  /** What `bytes` hold: 0x0800 for IPv4, 0x86dd for IPv6; 0 if that is unknown or the header is truncated. */
  readonly etherType: number
  readonly bytes: Uint8Array
}

/** Returns what follows the link header and any VLAN tags, or null for an unknown link type. Accepts any bytes. */
export function stripLinkLayer({ linkType, bytes }: Pick<CapturedPacket, 'linkType' | 'bytes'>): LinkPayload | null {
  const link = LINK_TYPES[linkType]
  if (link === undefined) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let headerBytes = Math.min(link.headerBytes, bytes.length)
  let etherType = 0
  if (link.etherTypeAt === undefined) etherType = IP_ETHERTYPES[(bytes[headerBytes] ?? 0) >> 4] ?? 0
  else if (headerBytes === link.headerBytes) etherType = view.getUint16(link.etherTypeAt)
  while (VLAN_ETHERTYPES.includes(etherType) && headerBytes + VLAN_TAG_BYTES <= bytes.length) {
    etherType = view.getUint16(headerBytes + VLAN_ETHERTYPE_AT)
    headerBytes += VLAN_TAG_BYTES
  }
  return { linkName: link.name, headerBytes, etherType, bytes: bytes.subarray(headerBytes) }
}
