// A row of a routing table, an ARP table or an FDB as `ip` and `bridge` print it, without the flags at its end.
import { familyOf } from '../../base/ip-family.ts'
import { withPort } from '../../base/text.ts'
import type { Match, RouteRow } from '../why/hops/hop.ts'

export function rowText(row: Match['row']): string {
  if ('destination' in row) return `${row.mac} dst ${row.destination}`
  if ('address' in row) return `${row.address} lladdr ${row.mac}`
  const target = targetText(row.subnet)
  if (row.type !== undefined) return `${row.type} ${target}`
  const device = row.device === '' ? '' : ` dev ${row.device}`
  return `${target}${gatewayText(row)}${device}`
}

/** `ip` leaves out the length of a prefix that is one address. */
function targetText(subnet: string): string {
  const [address = '', length] = subnet.split('/')
  if (length === '0') return 'default'
  const isOneAddress = length === (familyOf(address) === 'ipv6' ? '128' : '32')
  return isOneAddress ? address : subnet
}

function gatewayText({ subnet, via, port, holder }: RouteRow): string {
  if (via === null) return ''
  const isOfOtherFamily = holder === 'kernel' && familyOf(via) !== familyOf(subnet)
  return isOfOtherFamily ? ` via inet6 ${via}` : ` via ${withPort(via, port)}`
}
