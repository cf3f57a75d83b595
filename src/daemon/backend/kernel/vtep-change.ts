// The commands for a change of some peers, planned without reading the kernel's tables: with thousands of peers a read takes
// half a second. This works only for entries that belong to one peer alone. Pure; vtep-entries.ts runs the commands.
import { containsPrefix, type Prefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import { neighborOwner } from '../../../host/ownership.ts'
import { parseDestination } from '../../../host/routes/network-overlap.ts'
import { defaultMetric, isOurPeerRoute, ROUTE_PROTOCOL } from '../../../host/routes/route-entry.ts'
import {
  type PeerRow,
  type PresentRows,
  type ProgramPlan,
  planProgram,
  planRemoval,
  type RemovalPlan,
} from './vtep-plan.ts'

/** What the tables held at their last read, besides this daemon's entries in the device. */
export interface ForeignEntries {
  readonly routes: readonly Prefix[]
  readonly neighbors: ReadonlySet<string>
}

export interface VtepChange {
  readonly removed: readonly PeerRow[]
  readonly added: readonly PeerRow[]
  readonly removal: RemovalPlan
  readonly program: ProgramPlan
  /** What `ip monitor` prints for these commands, as {@link plainLine} returns it. */
  readonly echoes: ReadonlySet<string>
}

export function foreignEntries(device: string, { routes, neighbors }: PresentRows): ForeignEntries {
  const foreignRoutes = routes.filter((route) => !isOurPeerRoute(route) || route.dev !== device)
  return {
    routes: foreignRoutes.flatMap(({ dst }) => parseDestination(dst) ?? []),
    neighbors: new Set(neighbors.filter((entry) => neighborOwner(entry) !== 'flannelette').map(({ dst }) => dst)),
  }
}

/** Returns `null` if the tables must be read, because a changed peer shares an entry with another peer or another program. */
export function planChange(
  device: string,
  before: readonly PeerRow[],
  after: readonly PeerRow[],
  foreign: ForeignEntries,
): VtepChange | null {
  const left = new Set(before)
  const added: PeerRow[] = []
  for (const row of after) {
    if (left.has(row)) left.delete(row)
    else added.push(row)
  }
  const removed = [...left]
  if (sharesEntry(removed, before) || sharesEntry(added, after)) return null
  if ([...removed, ...added].some((row) => meetsForeignEntry(row, foreign))) return null

  const present = entriesOf(device, removed)
  const removal = planRemoval(device, added, present)
  return {
    removed,
    added,
    removal,
    program: planProgram(device, added, present),
    echoes: echoesOf(device, removed, added),
  }
}

/** Returns the keys of the peer's entries in the three tables. */
function keysOf({ subnets, mac }: PeerRow): string[] {
  const routes = subnets.map(({ subnet }) => subnet)
  return mac === null ? routes : [...routes, ...subnets.map(({ gateway }) => gateway), mac]
}

/** `all` includes `some`. */
function sharesEntry(some: readonly PeerRow[], all: readonly PeerRow[]): boolean {
  if (some.length === 0) return false
  const keys = new Set<string | null>(some.flatMap(keysOf))
  let uses = 0
  for (const { subnets, mac } of all) {
    if (keys.has(mac)) uses += 1
    for (const { subnet, gateway } of subnets) uses += Number(keys.has(subnet)) + Number(keys.has(gateway))
  }
  return uses > keys.size
}

function meetsForeignEntry({ subnets }: PeerRow, { routes, neighbors }: ForeignEntries): boolean {
  return subnets.some(({ subnet, gateway }) => {
    const prefix = parseIpPrefix(subnet)!
    return neighbors.has(gateway) || routes.some((route) => containsPrefix(prefix, route))
  })
}

/** Returns what a read would show of programmed rows. */
function entriesOf(dev: string, rows: readonly PeerRow[]): PresentRows {
  const protocol = String(ROUTE_PROTOCOL)
  const subnets = rows.flatMap(({ subnets, mac }) => subnets.map((subnet) => ({ ...subnet, mac })))
  return {
    routes: subnets.map(({ subnet: dst, gateway }) => ({ dst, gateway, dev, protocol, metric: defaultMetric(dst) })),
    neighbors: subnets.flatMap(({ gateway: dst, mac }) =>
      mac === null ? [] : { dst, lladdr: mac, state: ['PERMANENT'], protocol },
    ),
    fdb: rows.flatMap(({ mac, underlayAddress: dst }) => (mac === null ? [] : { mac, dst, state: 'permanent' })),
  }
}

/** Each line agrees with the wanted state, so it needs no repair, whichever process has caused it. */
function echoesOf(device: string, removed: readonly PeerRow[], added: readonly PeerRow[]): Set<string> {
  const wanted = new Set(added.flatMap(keysOf))
  const deleted = removed.flatMap((row) => monitorLines(device, row)).filter(({ key }) => !wanted.has(key))
  const written = added.flatMap((row) => monitorLines(device, row))
  return new Set([...deleted.flatMap(({ ofDeletion }) => ofDeletion), ...written.map(({ ofWrite }) => ofWrite)])
}

interface EntryLines {
  readonly key: string
  readonly ofWrite: string
  readonly ofDeletion: readonly string[]
}

function monitorLines(device: string, { subnets, mac, underlayAddress }: PeerRow): EntryLines[] {
  const tag = `proto ${ROUTE_PROTOCOL}`
  const entry = (key: string, ofWrite: string): EntryLines => ({ key, ofWrite, ofDeletion: [`Deleted ${ofWrite}`] })
  const routes = subnets.map(({ subnet, gateway }) =>
    entry(subnet, `${subnet} via ${gateway} dev ${device} ${tag} onlink`),
  )
  if (mac === null) return routes
  const neighbors = subnets.map(({ gateway }): EntryLines => {
    const failed = `${gateway} dev ${device} FAILED ${tag}`
    return {
      key: gateway,
      ofWrite: `${gateway} dev ${device} lladdr ${mac} PERMANENT ${tag}`,
      ofDeletion: [failed, `Deleted ${failed}`],
    }
  })
  return [...routes, ...neighbors, entry(mac, `${underlayAddress} dev ${device} lladdr ${mac} NOARP PERMANENT`)]
}

/** Removes spare blanks and the defaults of an IPv6 route. A line of an unknown form only costs a read of the tables. */
export function plainLine(line: string): string {
  return line
    .replace(/ metric 1024\b| pref medium/g, '')
    .replace(/\s+/g, ' ')
    .trim()
}
