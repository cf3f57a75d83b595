// The link types of capture files (tcpdump.org/linktypes.html): the header at which the dissection of each begins.
import type { Layer } from '../../../dataplane/index.ts'
import type { CapturedPacket } from './captured-packet.ts'
import { ipLayerByVersion } from './packet-summary.ts'

export const LINKTYPE_ETHERNET = 1

/** By the version field of the IP header. */
export const IP_ETHERTYPES: Readonly<Record<number, number>> = { 4: 0x0800, 6: 0x86dd }

/** Link types whose header is dissected. */
export const LINK_LAYERS: Readonly<Record<number, Layer>> = {
  [LINKTYPE_ETHERNET]: 'ethernet',
  113: 'sll',
  239: 'nflog',
  276: 'sll2',
}

/** Offset of the IP header in the other link types, in bytes. */
const IP_OFFSETS: Readonly<Record<number, number>> = {
  0: 4, // BSD loopback
  12: 0, // DLT_RAW, which some programs write in place of 101
  101: 0, // raw IP
  108: 4, // OpenBSD loopback
  228: 0, // raw IPv4
  229: 0, // raw IPv6
}

/** Returns the first header to dissect and its offset in bytes; `null` for an unknown link type. Accepts any bytes. */
export function linkStart({ linkType, bytes }: CapturedPacket): { layer: Layer; at: number } | null {
  const layer = LINK_LAYERS[linkType]
  if (layer !== undefined) return { layer, at: 0 }
  const at = IP_OFFSETS[linkType]
  if (at === undefined) return null
  return { layer: ipLayerByVersion(bytes.subarray(at)) ?? 'ipv4', at: Math.min(at, bytes.length) }
}
