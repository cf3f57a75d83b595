// Groups the fields of a frame into headers, finds the tunnel on any port, and names the writer of each header.
import { describeLayers, type FieldNote, isPartialChecksum, type Layer, VXLAN_PORT } from '../../../dataplane/index.ts'
import { TRANSPORTS } from '../packet-summary.ts'
import {
  type ByteWriter,
  type DissectedField,
  type Frame,
  fieldValue,
  type Header,
  hasValid,
  isIpHeader,
} from './frame.ts'

interface Group {
  readonly layer: string
  readonly at: number
  readonly fields: DissectedField[]
}

/** RFC 7348 §5. */
export const IANA_VXLAN_PORT = 4789

/** Returns the headers from the outermost to the innermost; each byte lies in exactly one. Accepts any bytes. */
export function dissectFrame(frame: Frame): Header[] {
  const groups = walkThroughTunnel(frame)
  const quoteAt = groups.findIndex((group, index) => isIpHeader(group) && groups[index - 1]?.layer.startsWith('ICMP'))
  const tunnelAt = groups
    .slice(0, quoteAt < 0 ? undefined : quoteAt)
    .findIndex((group, index) => group.layer === 'VXLAN' || (isIpHeader(group) && groups[index - 1]?.layer === 'UDP'))
  const sideOf = (layer: string, index: number): Header['side'] => {
    if (layer === 'padding') return null
    if (quoteAt >= 0 && index >= quoteAt) return 'quoted'
    if (tunnelAt < 0 || layer === 'VXLAN') return null
    return index < tunnelAt ? 'outer' : 'inner'
  }
  return groups.map(({ layer, at, fields }, index) => {
    const side = sideOf(layer, index)
    const length = (groups[index + 1]?.at ?? frame.bytes.length) - at
    return { layer, side, at, length, writer: writerOf(layer, side, groups[index - 1]?.layer), fields }
  })
}

/** The port of a tunnel is configurable, so a UDP payload counts as a tunnel if its headers are valid. */
function walkThroughTunnel({ bytes, first, wireLength = 0 }: Frame): Group[] {
  const walk = (at: number, end: number, layer: Layer, port = VXLAN_PORT) =>
    grouped(describeLayers(bytes, at, end, layer, port, wireLength > bytes.length), end)
  const groups = walk(0, bytes.length, first)
  const index = groups.findIndex(({ layer }) => layer === 'UDP' || layer === 'VXLAN')
  const [udp, payload, padding] = groups.slice(index)
  if (udp?.layer !== 'UDP' || payload?.layer !== 'payload') return groups
  const port = Number(fieldValue(udp, 'destinationPort'))
  const end = padding?.at ?? bytes.length
  const [vxlan, , carried] = walk(payload.at, end, 'vxlan')
  const isVxlan = carried !== undefined && carried.layer !== 'payload' && hasValid(vxlan!, 'flags', 'reserved1')
  if (isVxlan || port === IANA_VXLAN_PORT) return walk(0, bytes.length, first, port)
  // flannel's udp backend sends the IPv4 packet without a tunnel header.
  const inner = walk(payload.at, end, 'ipv4')
  const isIp = inner[0] !== undefined && hasValid(inner[0], 'version', 'headerWords', 'checksum', 'destination')
  return isIp ? groups.toSpliced(index + 1, 1, ...inner) : groups
}

function grouped(notes: readonly FieldNote[], end: number): Group[] {
  const groups: Group[] = []
  for (const note of notes) {
    const last = groups.at(-1)
    if (last?.layer !== note.layer || last.fields[0]!.name === note.name) {
      groups.push({ layer: note.layer, at: Math.min(note.at, end), fields: [note] })
    } else if (last.fields.at(-1)!.problem !== 'truncated')
      last.fields.push(isPartialChecksum(note) ? asPartial(note) : note)
  }
  // The walk reports padding with its IP header, before the layers that precede it in the frame.
  return groups.sort((a, b) => a.at - b.at)
}

function asPartial({ problem: _, ...note }: FieldNote): DissectedField {
  return { ...note, partial: true, about: 'partial: the sum of the pseudo header, for the network card to complete' }
}

function writerOf(layer: string, side: Header['side'], previous = ''): ByteWriter {
  if (side === 'quoted') return 'sender'
  if (layer.startsWith('Linux cooked')) return 'capture'
  if (layer === 'virtio-net') return 'tun'
  if (layer === 'VXLAN') return 'vtep'
  if (layer === 'Ethernet' || layer === 'VLAN' || layer === 'padding') return side === 'inner' ? 'vtep' : 'link'
  if (layer === 'payload') return TRANSPORTS.includes(previous) ? 'application' : 'unknown'
  return side === 'outer' ? 'node' : 'sender'
}
