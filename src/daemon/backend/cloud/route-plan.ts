// What a reading of the cloud means for a node, as pure functions: the tables that need its route, the state of that route
// in each, and the peers that have one.
import { containsPrefix, formatPrefix, type Ipv4Prefix, samePrefix } from '../../../../dataplane/index.ts'
import type { SubnetRange } from '../../../config/subnet-range.ts'
import { identityInWords, type Lease, tunnelFor } from '../../../model/lease/lease.ts'
import { condition } from '../../../model/status/conditions.ts'
import type { PeerPath, PeerPaths } from '../../../model/status/peer-paths.ts'
import type { CloudRoute, CloudTable, CloudView } from './cloud-client.ts'

export interface CloudNode {
  readonly network: Ipv4Prefix
  readonly subnet: Ipv4Prefix
  /** The subnets that nodes choose from; `null` where the store assigns them. */
  readonly range: SubnetRange<Ipv4Prefix> | null
  readonly address: string
}

export function ipv4Subnets(leases: readonly Lease[]): Ipv4Prefix[] {
  return leases.flatMap((lease) => tunnelFor(lease, 'ipv4')?.subnet ?? [])
}

/**
 * Returns the tables that are known to need the node's route: its own table first, and those that have the route already.
 * @param configured the IDs that the operator has chosen instead
 */
export function managedTables(
  view: CloudView,
  node: Pick<CloudNode, 'subnet'>,
  configured: readonly string[] | null,
): CloudTable[] {
  const isOwn = ({ id }: CloudTable) => id === view.ownTable
  const hasRoute = ({ routes }: CloudTable) => routes.some((route) => isOwnRoute(route, view, node))
  return view.tables
    .filter((table) => configured?.includes(table.id) ?? (isOwn(table) || hasRoute(table)))
    .sort((a, b) => Number(isOwn(b)) - Number(isOwn(a)))
}

export function isOwnRoute(route: CloudRoute, { target }: CloudView, { subnet }: Pick<CloudNode, 'subnet'>): boolean {
  return route.isNodeRoute && route.target === target && samePrefix(route.destination, subnet)
}

export interface SubnetRoutes {
  /** The route that a node has written for the subnet: this node, or an earlier holder. */
  readonly present: CloudRoute | undefined
  /** Routes of other programs that take all or a part of the subnet's packets, or the place of its route. */
  readonly foreign: readonly CloudRoute[]
}

export function routesOfSubnet({ routes }: CloudTable, { target }: CloudView, { subnet }: CloudNode): SubnetRoutes {
  const inside = routes.filter(({ destination }) => containsPrefix(subnet, destination))
  const present = inside.find(({ isNodeRoute, destination }) => isNodeRoute && samePrefix(destination, subnet))
  const conflicts = (route: CloudRoute) => {
    const isWhole = samePrefix(route.destination, subnet)
    return route !== present && route.applies && route.target !== target && !(isWhole && route.yields)
  }
  return { present, foreign: inside.filter(conflicts) }
}

const ROUTED: PeerPath = { kind: 'direct', reason: null }

/** A peer counts as routed by any live route inside the pod network: an operator may route whole ranges of it. */
export function pathsInCloud(
  { tables, ownTable }: CloudView,
  { network }: CloudNode,
  peers: readonly Lease[],
): PeerPaths {
  const live = (tables.find(({ id }) => id === ownTable)?.routes ?? []).filter(
    ({ applies, isDead, destination }) => applies && !isDead && containsPrefix(network, destination),
  )
  return new Map(
    peers.flatMap((peer) =>
      ipv4Subnets([peer]).map((subnet): [string, PeerPath] => {
        const text = formatPrefix(subnet)
        if (live.some(({ destination }) => containsPrefix(destination, subnet))) return [text, ROUTED]
        const data = { table: ownTable, publicIp: identityInWords(peer.attributes) }
        return [text, { kind: 'none', reason: condition('cloud-peer-unrouted', text, data) }]
      }),
    ),
  )
}

/** `10.244.1.0/24 in rtb-0a1b2c3d`, with its name where it has one. */
export function describeCloudRoute({ name, destination, table }: CloudRoute): string {
  return `${formatPrefix(destination)}${name === null ? '' : ` (${name})`} in ${table}`
}
