// Groups the fields of a frame into headers, finds tunnels on any port, and names the writer of each header.
import {
  describeLayers,
  type FieldNote,
  isPartialChecksum,
  type Layer,
  VXLAN_PORT,
} from '../../../../dataplane/index.ts'
import { formatLimit, INPUT_LIMITS } from '../../../base/input-limits.ts'
import { TRANSPORTS } from '../packet-summary.ts'
import {
  type ByteWriter,
  type DissectedField,
  type Frame,
  type Header,
  isBareInnerIp,
  isIpHeader,
  isTunnelHeader,
  marksFragment,
} from './frame.ts'
import { tunnelBehind } from './tunnels.ts'

interface Group {
  readonly layer: string
  readonly at: number
  readonly fields: DissectedField[]
}

const MOST_HEADERS = INPUT_LIMITS.packetHeaders.most

/** Returns the headers from the outermost to the innermost; each byte lies in exactly one. Accepts any bytes. */
export function dissectFrame(frame: Frame): Header[] {
  const groups = walkThroughTunnels(frame)
  const quoteAt = quoteIndex(groups)
  const tunnelAt = groups
    .slice(0, quoteAt < 0 ? undefined : quoteAt)
    .findIndex((group, index) => isTunnelHeader(group) || isBareInnerIp(group, groups[index - 1]))
  const sideOf = (layer: string, index: number): Header['side'] => {
    if (layer === 'padding') return null
    if (quoteAt >= 0 && index >= quoteAt) return 'quoted'
    if (tunnelAt < 0 || (index === tunnelAt && isTunnelHeader({ layer }))) return null
    return index < tunnelAt ? 'outer' : 'inner'
  }
  return groups.map(({ layer, at, fields }, index) => {
    const side = sideOf(layer, index)
    const length = (groups[index + 1]?.at ?? frame.bytes.length) - at
    return { layer, side, at, length, writer: writerOf(layer, side, groups[index - 1]?.layer), fields }
  })
}

/** Decodes the tunnels that the walk left as payload, one inside the other, up to the limit of headers. */
function walkThroughTunnels({ bytes, first, wireLength = 0 }: Frame): Group[] {
  const walk = (at: number, end: number, layer: Layer, mayEndEarly: boolean) =>
    grouped(describeLayers(bytes, at, end, layer, VXLAN_PORT, mayEndEarly, MOST_HEADERS + 1), end)
  const isShortened = wireLength > bytes.length
  const groups = walk(0, bytes.length, first, isShortened)
  for (;;) {
    const index = groups.findIndex(({ layer }) => layer === 'payload')
    if (index < 1 || index > MOST_HEADERS) return withinLimit(groups, bytes.length)
    const mayEndEarly = isShortened || groups.some(marksFragment) || quoteIndex(groups) >= 0
    const end = groups[index + 1]?.at ?? bytes.length
    const inner = tunnelBehind(groups[index - 1]!, (layer) => walk(groups[index]!.at, end, layer, mayEndEarly))
    if (inner === null) return withinLimit(groups, bytes.length)
    groups.splice(index, 1, ...inner)
  }
}

/** Replaces the headers past the limit by one payload that names it. */
function withinLimit(groups: Group[], end: number): Group[] {
  const { layer, at } = groups[MOST_HEADERS] ?? {}
  if (at === undefined || layer === 'payload' || layer === 'padding') return groups
  const problem = `more than ${formatLimit('packetHeaders')}; ${INPUT_LIMITS.packetHeaders.remedy}`
  const rest = { layer: 'payload', name: 'bytes', at, length: end - at, value: String(end - at), about: 'not decoded' }
  return [...groups.slice(0, MOST_HEADERS), { layer: 'payload', at, fields: [{ ...rest, problem }] }]
}

/** Returns the index of the IP header that an ICMP error quotes, or -1. */
function quoteIndex(groups: readonly Group[]): number {
  return groups.findIndex((group, index) => isIpHeader(group) && groups[index - 1]?.layer.startsWith('ICMP'))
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
  if (layer.startsWith('Linux cooked') || layer === 'NFLOG') return 'capture'
  if (layer === 'virtio-net') return 'tun'
  if (isTunnelHeader({ layer })) return 'vtep'
  if (layer === 'Ethernet' || layer === 'VLAN' || layer === 'padding') return side === 'inner' ? 'vtep' : 'link'
  if (layer === 'payload') return TRANSPORTS.includes(previous) ? 'application' : 'unknown'
  return side === 'outer' ? 'node' : 'sender'
}
