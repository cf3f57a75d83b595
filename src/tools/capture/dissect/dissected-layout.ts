// The layout of an unusual frame, from its dissection.
import { arp } from '../../../../dataplane/headers.ts'
import { viewOf } from '../../../base/bytes.ts'
import {
  type Frame,
  type FrameLayout,
  fixedHeaderBytes,
  type IpLayout,
  MAX_WIRE_PACKET_BYTES,
} from '../values/layout.ts'
import { usualLayout } from '../values/usual-layout.ts'
import { dissectFrame } from './dissect.ts'
import { announcedLength, fieldValue, type Header, isIpHeader, isOfKind, marksFragment, omitsLength } from './frame.ts'
import { headerTitle } from './header-text.ts'

const TRANSPORTS = ['TCP', 'UDP', 'ICMP', 'ICMPv6'] as const

/** Accepts any bytes, and dissects them only if they are unusual. */
export function frameLayout(frame: Frame): FrameLayout {
  return usualLayout(frame) ?? dissectedLayout(frame, dissectFrame(frame))
}

export function dissectedLayout(frame: Frame, headers: readonly Header[]): FrameLayout {
  const own = headers.filter(({ side }) => side !== 'quoted')
  const quoted = headers.filter(({ side }) => side === 'quoted')
  return {
    view: viewOf(frame.bytes),
    start: 0,
    limit: frame.bytes.length,
    packets: ipPackets(frame, own),
    quoted: ipPackets(frame, quoted),
    arpAt: own.find((header) => isOfKind(header, 'arp') && header.length >= arp.HEADER_LEN)?.at ?? null,
    wrongChecksum: wrongChecksumOf(own),
  }
}

function ipPackets(frame: Frame, headers: readonly Header[]): IpLayout[] {
  return headers.flatMap((ip, index): IpLayout | [] => {
    if (!isIpHeader(ip) || fieldValue(ip, 'destination') === '') return []
    let nextIndex = index + 1
    while (isOfKind(headers[nextIndex], 'ip-extension')) nextIndex++
    const next = headers[nextIndex]
    const fragment = headers.slice(index, nextIndex).find(marksFragment)
    const transport = TRANSPORTS.find((name) => name === next?.layer) ?? null
    return {
      version: ip.layer === 'IPv4' ? 4 : 6,
      at: ip.at,
      end: omitsLength(ip) ? (frame.wireLength ?? frame.bytes.length) : ip.at + announcedLength(ip),
      fragmentOffsetBytes: fragment === undefined ? null : 8 * Number(fieldValue(fragment, 'fragmentOffset')),
      transport,
      transportAt: transport === null ? 0 : next!.at,
      transportHeaderBytes: transport === null ? 0 : Math.min(next!.length, fixedHeaderBytes(transport)),
    }
  })
}

function wrongChecksumOf(headers: readonly Header[]): string | null {
  if (headers.some((header) => isIpHeader(header) && announcedLength(header) > MAX_WIRE_PACKET_BYTES)) return null
  // A sender that offloads the checksum of the IPv4 header, as Windows does, leaves it zero.
  const wrong = headers.find(({ fields }) =>
    fields.some(({ name, problem, value }) => name === 'checksum' && problem !== undefined && Number(value) > 0),
  )
  return wrong === undefined ? null : headerTitle(wrong)
}
