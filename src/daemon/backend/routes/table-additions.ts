// All that the table of an engine holds besides the subnets of leases, so that it carries what a flannel node sends: routes
// through peers, packets from the addresses of a peer's host, and packets that this node forwards as a gateway. Pure.
import {
  type AdmittedSource,
  containsAddress,
  type ForwardingEntry,
  type Prefix,
  prefixAround,
  type TableAdditions,
} from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { memoizeByObject } from '../../../base/memoize.ts'
import type { HostRouting } from '../../../host/routes/host-routing.ts'
import { parseDestination } from '../../../host/routes/network-overlap.ts'
import { isOurRoute } from '../../../host/routes/route-entry.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { forwardingEntries, type OwnTunnel, peerVtep } from '../../../model/lease/peer-vtep.ts'
import type { Condition } from '../../../model/status/conditions.ts'
import { isPartForPeers } from './conflicting-routes.ts'
import { followRoutes, NOT_TUNNELLED } from './followed-routes.ts'

export interface TableOwner extends OwnTunnel {
  readonly deviceName: string
  readonly port: number
  readonly vni: number
  readonly networks: readonly { readonly family: IpFamily; readonly network: Prefix; readonly subnet: Prefix }[]
}

export interface PlannedTable {
  readonly entries: readonly ForwardingEntry[]
  readonly additions: TableAdditions
  /** About routes into the device that the table cannot follow as the kernel's VTEP does. */
  readonly conditions: readonly Condition[]
}

export interface TablePolicy {
  /** False if peers may send only to this node's subnets, which the engine admits without a row. Default: true. */
  readonly peerTransit?: boolean
}

export const NO_ROUTING: HostRouting = { routes: [], rules: [] }

export function planTable(
  peers: readonly Lease[],
  local: TableOwner,
  routing: HostRouting,
  { peerTransit = true }: TablePolicy = {},
): PlannedTable {
  const rows = peers.map(rowsFor(local))
  const entries = joinLists(rows.map((row) => row.entries))
  const networks = local.networks.map(({ network }) => network)
  const overlay = { encapsulation: local.encapsulation, deviceName: local.deviceName, networks, leased: entries }
  const { routes, unrouted, conditions, ...followed } = followRoutes(routing, overlay)
  const sources = joinLists<AdmittedSource>([
    // A gateway to all addresses must not send from those of pods.
    networks.map((prefix) => ({ prefix, peer: null })),
    joinLists(rows.map((row) => row.sources)),
    followed.sources,
  ])
  const transit = joinLists([
    networks.map(({ address }) => admitted(prefixAround(address, 0))),
    // Packets to a part of the pod network that leads nowhere show an outdated lease.
    [...NOT_TUNNELLED, ...networks].map((prefix) => ({ prefix, isAdmitted: false })),
    joinLists(rows.map((row) => row.destinations)),
    routedInside(routing, local).map(admitted),
  ])
  const destinations = peerTransit ? transit : []
  return { entries, additions: { routes, unrouted, sources, destinations }, conditions }
}

/** Faster than `flat`. With a spread over thousands of rows, V8 would compile all of `planTable` again and again. */
function joinLists<Item>(lists: readonly (readonly Item[])[]): Item[] {
  const joined: Item[] = []
  for (let list = 0; list < lists.length; list++) {
    const items = lists[list]!
    for (let index = 0; index < items.length; index++) joined.push(items[index]!)
  }
  return joined
}

function admitted(prefix: Prefix) {
  return { prefix, isAdmitted: true }
}

/** Memoized by node and lease, which are immutable: a change affects one of thousands of leases. */
const rowsFor = memoizeByObject((local: TableOwner) => {
  const networks = local.networks.map(({ network }) => network)
  return memoizeByObject((lease: Lease) => {
    const entries = forwardingEntries([lease], local)
    const destinations = entries.map(({ prefix }) => admitted(prefix))
    return { entries, sources: hostSources(lease, local, networks), destinations }
  })
})

/** A host answers a pod through the tunnel, from the address that the pod has called. */
function hostSources(lease: Lease, local: OwnTunnel, networks: readonly Prefix[]): AdmittedSource[] {
  const peer = peerVtep(lease, local)?.underlayAddress
  if (peer === undefined) return []
  const { publicIp, publicIpv6 } = lease.attributes
  return [...new Set([publicIp, publicIpv6 ?? 0n, ...(lease.nodeAddresses ?? [])])]
    .filter((address) => ![NOT_TUNNELLED, networks].some((list) => list.some((net) => containsAddress(net, address))))
    .map((address) => ({ prefix: prefixAround(address, typeof address === 'number' ? 32 : 128), peer }))
}

/** Returns the parts of the pod networks, outside this node's subnets, for which another program has added a route. */
function routedInside({ routes }: HostRouting, { networks }: TableOwner): Prefix[] {
  return routes.flatMap(({ dst, type = 'unicast', protocol }) => {
    const prefix = isOurRoute(protocol) || !['unicast', 'local'].includes(type) ? null : parseDestination(dst)
    return prefix !== null && isPartForPeers(prefix, networks) ? [prefix] : []
  })
}
