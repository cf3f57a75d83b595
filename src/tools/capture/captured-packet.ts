// One packet of a capture file, whatever its format, and the header at which its link type begins (tcpdump.org/linktypes.html).

import type { Layer } from '../../../dataplane/index.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { ipLayerByVersion } from './packet-summary.ts'

export interface CapturedPacket {
  /** Position in the file, from 1: Wireshark's `frame.number`. */
  readonly number: number
  /** Nanoseconds since the epoch; null where the file records no time. */
  readonly timeNs: bigint | null
  /** The LINKTYPE_ value that says how `bytes` begin; {@link linkStart} interprets it. */
  readonly linkType: number
  /** The captured bytes. They stay valid after the next packet is read. */
  readonly bytes: Uint8Array
  /** Bytes on the wire: more than `bytes.length` if a snap length applied. */
  readonly wireLength: number
  /** `if_name` of pcapng. Text of the file: escape it before printing. */
  readonly interfaceName: string | null
  /** From `epb_flags` of pcapng. */
  readonly direction: 'inbound' | 'outbound' | null
  /** `opt_comment` of pcapng. Text of the file: escape it before printing. */
  readonly comments: readonly string[]
  /** `epb_dropcount` of pcapng says that packets before this one are missing. */
  readonly followsGap?: true
  /** Addresses with their names, from the last name resolution block of pcapng; absent without one. */
  readonly names?: ReadonlyMap<number | bigint, string> | undefined
}

const NO_FIELDS: ReadonlyMap<string, string> = new Map()
const fieldsIn = memoizeLast((comment: string) => new Map(new URLSearchParams(comment.replaceAll(' ', '&'))))

/** Returns the `key=value` words that `trace --pcapng` writes into the first comment, such as `verdict`. */
export function recordedFields(captured: CapturedPacket | null): ReadonlyMap<string, string> {
  const comment = captured?.comments[0]
  return comment === undefined ? NO_FIELDS : fieldsIn(comment)
}

export const LINKTYPE_ETHERNET = 1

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
