// Headers and fields in words, for the terminal and for pages.
import type { FieldNote } from '../../../../dataplane/index.ts'
import { pluralize } from '../../../base/text.ts'
import { icmpName, tcpFlagNames } from '../values/value-names.ts'
import {
  fieldValue,
  fieldWriter,
  type Header,
  isBareInnerIp,
  isIpHeader,
  isOfKind,
  isTunnelHeader,
  marksFragment,
} from './frame.ts'

/** `outer IPv4`, `VXLAN`. */
export function headerTitle({ side, layer }: Header): string {
  return side === null ? layer : `${side} ${layer}`
}

/** `10.244.1.2 → 10.244.2.2`, `VNI 1`, `echo request`. */
export function headerSummary(header: Header): string {
  const { layer, length } = header
  const value = (name: string) => fieldValue(header, name) || '?'
  const ports = () => `${value('sourcePort')} → ${value('destinationPort')}`
  switch (layer) {
    case 'Ethernet':
    case 'IPv4':
    case 'IPv6':
      return `${value('source')} → ${value('destination')}`
    case 'UDP':
      return ports()
    case 'TCP':
      return `${ports()} [${tcpFlagNames(Number(value('flags'))).join(' ')}]`
    case 'VXLAN':
    case 'VXLAN-GPE':
    case 'Geneve':
      return `VNI ${value('vni')}`
    case 'NFLOG':
      return `group ${value('group')} ${fieldValue(header, 'prefix')}`.trimEnd()
    case 'VLAN':
      return `ID ${value('id')}`
    case 'MPLS':
      return `label ${value('label')}`
    case 'NSH':
      return `path ${value('servicePath')} index ${value('serviceIndex')}`
    case 'ARP':
      return `${value('operation') === '2' ? 'reply' : 'request'} ${value('senderAddress')} → ${value('targetAddress')}`
    case 'ICMP':
    case 'ICMPv6':
      return icmpName(layer, value('type'), value('code'))
    default:
      return pluralize(length, 'byte')
  }
}

/** `10.244.1.2 → 10.244.2.2 ICMP echo request in 192.0.2.1 → 192.0.2.2 VXLAN VNI 1`. */
export function frameSummary(headers: readonly Header[]): string {
  return nestedPackets(headers).map(packetSummary).filter(Boolean).reverse().join(' in ')
}

/** Names the addresses of one packet, its last header, and the labels in front of its IP header. */
function packetSummary(headers: readonly Header[]): string {
  const named = (header: Header) => `${header.layer} ${headerSummary(header)}`
  const ip = headers.find(isIpHeader)
  // The fragment header of IPv6 says nothing about the content, so it does not count as the last one.
  const last = headers.findLast((header) => header === ip || !marksFragment(header))
  const labels = headers.filter((header) => header !== last && isOfKind(header, 'label'))
  const words: string[] = []
  if (ip !== undefined) words.push(headerSummary(ip))
  if (last !== undefined && last !== ip) words.push(named(last))
  if (headers.some(marksFragment)) words.push('(fragment)')
  for (const label of labels.toReversed()) words.push(`over ${named(label)}`)
  return words.join(' ')
}

/** Returns the headers of each packet, the outermost first; a tunnel header belongs to the packet around it. */
function nestedPackets(all: readonly Header[]): Header[][] {
  const packets: Header[][] = [[]]
  const headers = all.filter((header) => header.side !== 'quoted' && !isOfKind(header, 'rest'))
  for (const [index, header] of headers.entries()) {
    const previous = headers[index - 1]
    if (previous !== undefined && (isTunnelHeader(previous) || isBareInnerIp(header, previous))) packets.push([])
    packets.at(-1)!.push(header)
  }
  return packets
}

/** What a field is for, and who rewrites it. */
export function fieldMeaning(header: Header, field: FieldNote): string {
  return fieldWriter(header, field) === 'router' ? `${field.about} (every router rewrites it)` : field.about
}

/** `002a`. */
export function offsetText(at: number): string {
  return at.toString(16).padStart(4, '0')
}
