// Chooses the table rows that the picture shows, and the values that get a colour. A real host may have thousands of rows.
import type { FdbRow, Match, NeighbourRow, RouteRow } from '../../../why/hops/hop.ts'
import { deviceNamed, findNeighbour, isInSubnet } from '../../path/lookup.ts'
import type { NetworkHost } from '../../path/network.ts'
import type { BoxRow } from './box.ts'

/** Rows that a packet has matched are shown even beyond this number. */
const MAX_ROWS = 4

/** How `ip` writes the subnet of a default route. */
export const DEFAULT_TARGET = 'default'

export type Hues = ReadonlyMap<string, 'subnet' | 'hop' | 'mac' | 'host'>

function prefixLength({ subnet }: RouteRow): number {
  return Number(subnet.split('/')[1])
}

export function boxRowOf(row: Match['row']): BoxRow {
  if ('destination' in row) return { from: row.mac, to: row.destination }
  if ('address' in row) return { from: row.address, to: row.mac }
  return { from: prefixLength(row) === 0 ? DEFAULT_TARGET : row.subnet, to: row.type ?? row.via ?? row.device }
}

export function isSameRow(first: BoxRow, second: BoxRow): boolean {
  return first.from === second.from && first.to === second.to
}

/** Returns the first of the `wanted` rows and all `matched` ones, each once. */
export function shownRows(wanted: readonly Match['row'][], matched: readonly Match['row'][]): BoxRow[] {
  const rows = [...wanted.slice(0, MAX_ROWS), ...matched].map(boxRowOf)
  return rows.filter((row, index) => rows.findIndex((other) => isSameRow(row, other)) === index)
}

/** Returns the routes that cover one of the addresses, the longest prefix first. */
export function routesTowards(routes: readonly RouteRow[], addresses: readonly string[]): RouteRow[] {
  return routes
    .filter(({ subnet }) => addresses.some((address) => isInSubnet(subnet, address)))
    .sort((first, second) => prefixLength(second) - prefixLength(first))
}

/** Returns the ARP and FDB rows that the routes lead to. `peerAddresses` find an FDB row whose ARP row is missing. */
export function vtepRows(
  host: NetworkHost,
  routes: readonly RouteRow[],
  peerAddresses: readonly string[],
): { arp: NeighbourRow[]; fdb: FdbRow[] } {
  const arp = routes
    .filter(({ device }) => deviceNamed(host, device)?.role === 'tunnel')
    .flatMap(({ device, via }) => findNeighbour(host, device, via ?? '') ?? [])
  const fdb = host.fdb.filter(
    (row) => arp.some(({ mac }) => mac === row.mac) || peerAddresses.includes(row.destination),
  )
  return { arp, fdb }
}

/** Colours the values that lead from a host to the destination. They come from its rows, so a stale one has no twin. */
export function huesTowards(host: NetworkHost, destination: string): Hues {
  const route = routesTowards(host.routes, [destination]).find((row) => row.via !== null && prefixLength(row) > 0)
  if (route === undefined) return new Map()
  const { arp, fdb } = vtepRows(host, [route], [])
  return new Map([
    [route.subnet, 'subnet'] as const,
    [route.via!, isInSubnet(route.subnet, route.via!) ? 'hop' : 'host'] as const,
    ...arp.map(({ mac }) => [mac, 'mac'] as const),
    ...fdb.map((row) => [row.destination, 'host'] as const),
  ])
}
