// Groups the fields of a frame into headers, finds tunnels on any port, and names the writer of each header. The layout of an
// unusual frame comes from that dissection.

import { arp, udp } from '../../../../dataplane/headers.ts'
import {
  describeLayers,
  type FieldNote,
  finishChecksum,
  isPartialChecksum,
  type Layer,
  sumWords,
  VXLAN_PORT,
} from '../../../../dataplane/index.ts'
import { viewOf } from '../../../base/bytes.ts'
import { formatLimit, INPUT_LIMITS } from '../../../base/input-limits.ts'
import {
  type Frame,
  type FrameLayout,
  fixedHeaderBytes,
  type IpLayout,
  MAX_WIRE_PACKET_BYTES,
} from '../values/layout.ts'
import { GENEVE_PORT, GPE_PORT, IANA_VXLAN_PORT, udpPayloadAt, usualLayout } from '../values/usual-layout.ts'
import {
  announcedLength,
  type ByteWriter,
  type DissectedField,
  fieldValue,
  type Header,
  type HeaderFields,
  hasValid,
  isBareInnerIp,
  isIpHeader,
  isOfKind,
  isTunnelHeader,
  marksFragment,
  omitsLength,
} from './frame.ts'
import { headerTitle } from './header-text.ts'

/** The fields of one header, before its side, length and writer are known. */
interface Group {
  readonly layer: string
  readonly at: number
  readonly fields: DissectedField[]
}

const MAX_HEADERS = INPUT_LIMITS.packetHeaders.most

/** Returns the headers from the outermost to the innermost; each byte lies in exactly one. Accepts any bytes. */
export function dissectFrame(frame: Frame): Header[] {
  const groups = walkThroughTunnels(frame)
  acceptLocalChecksumOffload(frame, groups)
  const quoteAt = quoteIndex(groups)
  const unquoted = quoteAt < 0 ? groups : groups.slice(0, quoteAt)
  const tunnelAt = unquoted.findIndex(
    (group, index) => isTunnelHeader(group) || isBareInnerIp(group, groups[index - 1]),
  )
  const sideOf = (group: Group, index: number): Header['side'] => {
    if (group.layer === 'padding') return null
    if (index >= unquoted.length) return 'quoted'
    if (tunnelAt < 0 || (index === tunnelAt && isTunnelHeader(group))) return null
    return index < tunnelAt ? 'outer' : 'inner'
  }
  return groups.map((group, index) => {
    const { layer, at, fields } = group
    const side = sideOf(group, index)
    const length = (groups[index + 1]?.at ?? frame.bytes.length) - at
    return { layer, side, at, length, writer: writerOf(group, side, groups[index - 1]), fields }
  })
}

/** Decodes the tunnels that the walk left as payload, one inside the other, up to the limit of headers. */
function walkThroughTunnels({ bytes, first, wireLength = 0 }: Frame): Group[] {
  const walk = (at: number, end: number, layer: Layer, mayEndEarly: boolean) =>
    grouped(describeLayers(bytes, at, end, layer, VXLAN_PORT, mayEndEarly, MAX_HEADERS + 1), end)
  const isShortened = wireLength > bytes.length
  const groups = walk(0, bytes.length, first, isShortened)
  for (;;) {
    const index = groups.findIndex(({ layer }) => layer === 'payload')
    if (index < 1 || index > MAX_HEADERS) return withinLimit(groups, bytes.length)
    // A snap length, fragmentation and the quote of an ICMP error all cut the inner packet short without a fault.
    const mayEndEarly = isShortened || groups.some(marksFragment) || quoteIndex(groups) >= 0
    const end = groups[index + 1]?.at ?? bytes.length
    const view = viewOf(bytes.subarray(0, end))
    const inner = tunnelBehind(view, groups[index - 1]!, (layer) => walk(groups[index]!.at, end, layer, mayEndEarly))
    if (inner === null) return withinLimit(groups, bytes.length)
    groups.splice(index, 1, ...inner)
  }
}

/**
 * Linux computes the outer UDP checksum as if a partial inner checksum were complete already (local checksum offload).
 * Marks the outer checksum as partial too if completing the inner one makes it right.
 */
function acceptLocalChecksumOffload(frame: Frame, groups: readonly Group[]): void {
  const checksumOf = (group: Group | undefined) => group?.fields.find(({ name }) => name === 'checksum')
  const outerIndex = groups.findIndex((group) => group.layer === 'UDP' && checksumOf(group)?.problem !== undefined)
  const inner = groups.findLast((group, index) => index > outerIndex && checksumOf(group)?.partial)
  const outer = groups[outerIndex]
  if (outer === undefined || inner === undefined) return
  const bytes = new Uint8Array(frame.bytes)
  const end = groups.find(({ layer }) => layer === 'padding')?.at ?? bytes.length
  new DataView(bytes.buffer).setUint16(checksumOf(inner)!.at, finishChecksum(sumWords(bytes, inner.at, end)))
  const completed = checksumOf(walkThroughTunnels({ ...frame, bytes })[outerIndex])
  if (completed === undefined || completed.problem !== undefined) return
  const about = 'partial: right once the network card has completed the inner checksum'
  outer.fields[outer.fields.indexOf(checksumOf(outer)!)] = { ...completed, partial: true, about }
}

/** Replaces the headers past the limit by one payload that names it. */
function withinLimit(groups: Group[], end: number): Group[] {
  const { layer, at } = groups[MAX_HEADERS] ?? {}
  if (at === undefined || layer === 'payload' || layer === 'padding') return groups
  const problem = `more than ${formatLimit('packetHeaders')}; ${INPUT_LIMITS.packetHeaders.remedy}`
  const rest = { layer: 'payload', name: 'bytes', at, length: end - at, value: String(end - at), about: 'not decoded' }
  return [...groups.slice(0, MAX_HEADERS), { layer: 'payload', at, fields: [{ ...rest, problem }] }]
}

/** Returns the index of the IP header that an ICMP error quotes, or -1. */
function quoteIndex(groups: readonly Group[]): number {
  return groups.findIndex((group, index) => isIpHeader(group) && isOfKind(groups[index - 1], 'icmp'))
}

function grouped(notes: readonly FieldNote[], end: number): Group[] {
  const groups: Group[] = []
  for (const note of notes) {
    const last = groups.at(-1)
    // Two headers of one layer in a row, such as two VLAN tags, are told apart by the repetition of their first field.
    const beginsHeader = last?.layer !== note.layer || last.fields[0]!.name === note.name
    if (beginsHeader) {
      groups.push({ layer: note.layer, at: Math.min(note.at, end), fields: [note] })
    } else if (last.fields.at(-1)!.problem !== 'truncated') {
      last.fields.push(isPartialChecksum(note) ? asPartial(note) : note)
    }
  }
  // The walk reports padding with its IP header, before the layers that precede it in the frame.
  return groups.sort((a, b) => a.at - b.at)
}

function asPartial({ problem: _, ...note }: FieldNote): DissectedField {
  return { ...note, partial: true, about: 'partial: the sum of the pseudo header, for the network card to complete' }
}

function writerOf(group: Group, side: Header['side'], previous: Group | undefined): ByteWriter {
  if (side === 'quoted') return 'sender'
  if (isOfKind(group, 'cooked', 'nflog')) return 'capture'
  if (isOfKind(group, 'tun')) return 'tun'
  if (isOfKind(group, 'tunnel')) return 'vtep'
  if (isOfKind(group, 'link', 'label') || group.layer === 'padding') return side === 'inner' ? 'vtep' : 'link'
  if (group.layer === 'payload') return isOfKind(previous, 'transport', 'icmp') ? 'application' : 'unknown'
  return side === 'outer' ? 'node' : 'sender'
}

/** By IP protocol: IP in IP (RFC 2003, RFC 4213) and GRE. */
const IP_TUNNELS: Readonly<Record<string, Layer>> = { 4: 'ipv4', 41: 'ipv6', 47: 'gre' }

/** Returns the headers of the tunnel behind `carrier`, or `null`. `view` ends with the payload, and `walk` reads that from a given header on. */
function tunnelBehind(view: DataView, carrier: Group, walk: (first: Layer) => Group[]): Group[] | null {
  if (carrier.layer === 'UDP') return udpTunnel(view, carrier.at, walk)
  const first = IP_TUNNELS[fieldValue(carrier, 'protocol') || fieldValue(carrier, 'nextHeader')]
  const isIntact = !isIpHeader(carrier) || hasValid(carrier, 'version')
  const isLaterFragment = Number(fieldValue(carrier, 'fragmentOffset')) > 0
  return first === undefined || !isIntact || isLaterFragment ? null : decoded(walk(first))
}

/** The port of a tunnel is configurable, so a payload on any port counts as a tunnel if its headers are valid. */
function udpTunnel(view: DataView, udpAt: number, walk: (first: Layer) => Group[]): Group[] | null {
  const payload = udpPayloadAt(view, udpAt, view.byteLength)
  if (payload === 'data') return null
  if (payload === 'ipv4') return walk('ipv4')
  const port = udp.getDestinationPort(view, udpAt)
  const vxlan = walk('vxlan')
  const carriesFrame = vxlan[2] !== undefined && vxlan[2].layer !== 'payload'
  if (carriesFrame && hasValid(vxlan[0]!, 'flags', 'reserved1')) return vxlan
  // On another port than its own, only the packet inside tells these headers from other bytes.
  const gpe = walk('vxlan-gpe')
  const hasNextProtocol = gpe[0] !== undefined && Number(fieldValue(gpe[0], 'nextProtocol')) > 0
  if (begins(gpe, 'flags', 'vni') && (port === GPE_PORT || (hasNextProtocol && carriesIp(gpe)))) return gpe
  if (port === IANA_VXLAN_PORT) return decoded(vxlan)
  const geneve = walk('geneve')
  return begins(geneve, 'version', 'vni') && (port === GENEVE_PORT || carriesIp(geneve)) ? geneve : null
}

function begins([first]: readonly HeaderFields[], ...validFields: string[]): boolean {
  return first !== undefined && hasValid(first, ...validFields)
}

function carriesIp(groups: readonly HeaderFields[]): boolean {
  const ip = groups.find(isIpHeader)
  return ip !== undefined && hasValid(ip, 'version', 'destination', ip.layer === 'IPv4' ? 'checksum' : 'payloadLength')
}

/** Returns `null` if a snap length has left no field of the first header. */
function decoded(groups: Group[]): Group[] | null {
  return groups[0] === undefined || groups[0].layer === 'payload' ? null : groups
}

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
