// Headers and fields in words, for the terminal and for pages.
import type { FieldNote } from '../../../dataplane/index.ts'
import { pluralize } from '../../base/text.ts'
import { icmpName, tcpFlagNames } from '../packet-summary.ts'
import { fieldValue, fieldWriter, type Header, isIpHeader, marksFragment } from './frame.ts'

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
      return `VNI ${value('vni')}`
    case 'VLAN':
      return `ID ${value('id')}`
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
  const sideText = (...sides: Header['side'][]) => {
    const own = headers.filter(({ side, layer }) => sides.includes(side) && layer !== 'payload' && layer !== 'padding')
    const ip = own.find(isIpHeader)
    const last = own.findLast((header) => header === ip || !marksFragment(header))
    const words = [ip && headerSummary(ip), last && last !== ip && `${last.layer} ${headerSummary(last)}`]
    return [...words, own.some(marksFragment) && '(fragment)'].filter(Boolean).join(' ')
  }
  return [sideText('inner'), sideText('outer', null)].filter(Boolean).join(' in ')
}

/** What a field is for, and who rewrites it. */
export function fieldMeaning(header: Header, field: FieldNote): string {
  return fieldWriter(header, field) === 'router' ? `${field.about} (every router rewrites it)` : field.about
}

/** `002a`. */
export function offsetText(at: number): string {
  return at.toString(16).padStart(4, '0')
}
