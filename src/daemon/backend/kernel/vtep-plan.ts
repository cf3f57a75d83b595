// The rows that the kernel's three tables need for a set of leases, and the commands that program them. Pure: snapshots in,
// commands out; vtep-entries.ts runs them.

import { formatAddress, formatMac, formatPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { memoizeByObject } from '../../../base/memoize.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import type { FdbInfo, NeighborInfo, RouteInfo } from '../../../host/ip.ts'
import { neighborOwner } from '../../../host/ownership.ts'
import { deleteRoute, hasFlanneldTag, isManagedPeerRoute, ROUTE_PROTOCOL } from '../../../host/routes/route-entry.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type OwnTunnel, peerVtep } from '../../../model/lease/peer-vtep.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { planPeerRoutes, routeCommand } from '../routes/peer-route-plan.ts'

/** A subnet of a peer and the gateway to it, in iproute2's text forms. */
interface SubnetRow {
  /** `10.244.2.0/24`: destination of the route. */
  readonly subnet: string
  /** `10.244.2.0`: the gateway of the route and the neighbour entry's address. For ipip the peer's underlay address. */
  readonly gateway: string
}

export interface PeerRow {
  /** All behind the same VTEP. Each is programmed by itself: a failure of IPv6 does not affect IPv4. */
  readonly subnets: readonly [SubnetRow, ...SubnetRow[]]
  /** VTEP MAC: value of the neighbour entry, key of the FDB entry. `null` for ipip, which needs only routes. */
  readonly mac: string | null
  /** Underlay address that the FDB entry points to. */
  readonly underlayAddress: string
}

/** The current rows of the device's tables. */
export interface PresentRows {
  readonly neighbors: readonly NeighborInfo[]
  readonly fdb: readonly FdbInfo[]
  /** Routes of the main tables of both families, any device. */
  readonly routes: readonly RouteInfo[]
}

/** The rows of leases; a lease without a subnet behind this tunnel has none. An unchanged lease keeps its row object. */
export function desiredRows(peers: readonly Lease[], local: OwnTunnel): PeerRow[] {
  return peers.map(rowsFor(local)).filter((row) => row !== null)
}

const rowsFor = memoizeByObject((local: OwnTunnel) => memoizeByObject((lease: Lease) => rowOf(lease, local)))

function rowOf(lease: Lease, local: OwnTunnel): PeerRow | null {
  const behind = peerVtep(lease, local)
  const [first, ...more] = behind?.subnets.map(subnetRow) ?? []
  if (behind === null || first === undefined) return null
  const underlayAddress = formatAddress(behind.underlayAddress)
  if (ENCAPSULATIONS[local.encapsulation].nextHop === 'public-address') {
    return { subnets: [{ ...first, gateway: underlayAddress }], mac: null, underlayAddress }
  }
  return { subnets: [first, ...more], mac: formatMac(behind.mac), underlayAddress }
}

/**
 * Leaves out rows that would replace the entry of an earlier row in each pass. An FDB entry maps one MAC to one underlay
 * address, of which cloned machines have two; a neighbour entry maps one gateway to one MAC, and overlapping subnets may
 * have the same gateway: 10.244.8.0/22 and 10.244.8.0/24.
 */
export function programmable(wanted: readonly PeerRow[]): { rows: PeerRow[]; refused: Map<string, Condition> } {
  const rows: PeerRow[] = []
  const refused = new Map<string, Condition>()
  const macs = new Map<string, PeerRow>()
  const gateways = new Map<string, SubnetRow>()
  for (const row of wanted) {
    if (row.mac === null) {
      rows.push(row)
      continue
    }
    const [first, ...more] = row.subnets
    const ofPeer = duplicateMac(row, macs.get(row.mac)) ?? duplicateGateway(first, gateways.get(first.gateway))
    for (const entry of row.subnets) {
      const holder = gateways.get(entry.gateway)
      const reason = ofPeer ?? duplicateGateway(entry, holder)
      if (reason === null) gateways.set(entry.gateway, entry)
      // A subnet that two leases claim is programmed for the first of them, and not refused.
      else if (holder?.subnet !== entry.subnet) refused.set(entry.subnet, { ...reason, subject: entry.subnet })
    }
    if (ofPeer !== null) continue
    macs.set(row.mac, row)
    rows.push({ ...row, subnets: [first, ...more.filter((entry) => gateways.get(entry.gateway) === entry)] })
  }
  return { rows, refused }
}

function duplicateMac({ subnets, mac, underlayAddress }: PeerRow, holder: PeerRow | undefined): Condition | null {
  if (mac === null || holder === undefined || holder.underlayAddress === underlayAddress) return null
  return condition('mac-duplicate', subnets[0].subnet, { mac, holder: holder.underlayAddress })
}

function duplicateGateway({ subnet, gateway }: SubnetRow, holder: SubnetRow | undefined): Condition | null {
  return holder === undefined ? null : condition('gateway-duplicate', subnet, { gateway, holder: holder.subnet })
}

function subnetRow(subnet: Prefix): SubnetRow {
  return { subnet: formatPrefix(subnet), gateway: formatAddress(subnet.address) }
}

export function subnetsOf(rows: readonly PeerRow[]): string[] {
  return rows.flatMap(({ subnets }) => subnets.map(({ subnet }) => subnet))
}

/** One table's command for one subnet of a peer; the FDB entry, which all share, belongs to the first. */
export interface PeerCommand {
  readonly subnet: string
  readonly command: string
  /**
   * Deletes the daemon's wrong route and adds the right one, should the kernel refuse `command`. The kernel refuses to
   * replace an IPv6 route, since it resolves the gateway by the existing one (ip6_route_check_nh_onlink in net/ipv6/route.c).
   */
  readonly fallback?: { readonly removal: string; readonly addition: string } | null
}

/**
 * The commands that program peers, table by table, in flannel's order with the route last: with a route but no neighbour
 * entry the kernel would send neighbour requests, which no node answers.
 */
export interface ProgramPlan {
  readonly neighbors: readonly PeerCommand[]
  readonly fdb: readonly PeerCommand[]
  readonly routes: readonly PeerCommand[]
  /** Subnets whose routes conflicting routes block: they have no command. */
  readonly blocked: ReadonlyMap<string, Condition>
}

export function planProgram(device: string, rows: readonly PeerRow[], present: PresentRows): ProgramPlan {
  const neighbors = new Map(present.neighbors.map((entry) => [entry.dst, entry]))
  const fdb = new Map(present.fdb.map((entry) => [entry.mac, entry]))
  const plan = { neighbors: [] as PeerCommand[], fdb: [] as PeerCommand[], routes: [] as PeerCommand[] }
  for (const { subnets, mac, underlayAddress } of rows) {
    if (mac === null) continue
    const forwarding = fdb.get(mac)
    if (forwarding?.dst !== underlayAddress || forwarding.state !== 'permanent') {
      const command = `fdb replace ${mac} dev ${device} dst ${underlayAddress} self permanent`
      plan.fdb.push({ subnet: subnets[0].subnet, command })
    }
    for (const { subnet, gateway } of subnets) {
      if (!isInPlace(neighbors.get(gateway), mac)) {
        const command = `neigh replace ${gateway} lladdr ${mac} dev ${device} nud permanent protocol ${ROUTE_PROTOCOL}`
        plan.neighbors.push({ subnet, command })
      }
    }
  }
  const wanted = rows.flatMap(({ subnets }) => subnets).map((row) => ({ ...row, device, onlink: true }))
  const blocked = new Map<string, Condition>()
  // Unwanted routes of the daemon are removed by planRemoval.
  const { steps } = planPeerRoutes(wanted, present.routes, () => false)
  for (const [subnet, route] of new Map(wanted.map((route) => [route.subnet, route]))) {
    const step = steps.get(subnet)
    if (step?.kind === 'blocked') blocked.set(subnet, condition('route-conflict', subnet, { route: step.route }))
    if (step?.kind !== 'run') continue
    const fallback = step.instead === null ? null : { removal: step.instead, addition: routeCommand('add', route) }
    plan.routes.push({ subnet, command: step.command, fallback })
  }
  return { ...plan, blocked }
}

/** Commands that remove unwanted entries: routes first, so that no packet is sent to a peer without its other entries. */
export interface RemovalPlan {
  readonly routes: readonly string[]
  readonly fdb: readonly string[]
  readonly neighbors: readonly string[]
}

/**
 * Entries of the daemon are routes into the device and neighbours with its routing protocol, and FDB entries, which have no
 * such tag, of MACs that such a neighbour has or that the daemon added (`macs`). An FDB entry whose MAC no peer has is
 * removed too, as the previous MAC of a peer with a new one.
 */
export function planRemoval(
  device: string,
  rows: readonly PeerRow[],
  present: PresentRows,
  macs: ReadonlySet<string> = new Set(),
): RemovalPlan {
  const wanted = rows.flatMap(({ subnets }) => subnets)
  const subnets = new Set(wanted.map((row) => row.subnet))
  const gateways = new Set(wanted.map((row) => row.gateway))
  const wantedMacs = new Set(rows.map((row) => row.mac))
  const staleRoutes = present.routes.filter(
    (route) => isManagedPeerRoute(route) && route.dev === device && !subnets.has(route.dst),
  )
  // flanneld tags its routes only, so they vouch for their neighbour entries.
  const leftGateways = new Set(staleRoutes.filter(hasFlanneldTag).map(({ gateway }) => gateway))
  const isOwn = (entry: NeighborInfo) =>
    neighborOwner(entry) === 'flannelette' || (neighborOwner(entry) === 'flanneld' && leftGateways.has(entry.dst))
  const ownNeighbors = present.neighbors.filter((entry) => isOwn(entry) && isPermanent(entry))
  const ownMacs = new Set([...macs, ...ownNeighbors.map(({ lladdr }) => lladdr)])
  const staleFdb = present.fdb.filter(
    ({ dst, state, mac }) => dst !== undefined && state === 'permanent' && ownMacs.has(mac) && !wantedMacs.has(mac),
  )
  const staleNeighbors = ownNeighbors.filter(({ dst }) => !gateways.has(dst))
  return {
    routes: staleRoutes.map(deleteRoute),
    fdb: staleFdb.map((entry) => `fdb delete ${entry.mac} dev ${device} dst ${entry.dst} self`),
    neighbors: staleNeighbors.map((entry) => `neigh delete ${entry.dst} dev ${device}`),
  }
}

/** An equal entry of the operator is used as it is; one of flanneld gets the daemon's tag. */
function isInPlace(neighbor: NeighborInfo | undefined, mac: string): boolean {
  return neighbor?.lladdr === mac && isPermanent(neighbor) && neighborOwner(neighbor) !== 'flanneld'
}

/** Another process that replaces an entry keeps its tag, but may change its state. */
function isPermanent({ state }: NeighborInfo): boolean {
  return state?.includes('PERMANENT') === true
}
