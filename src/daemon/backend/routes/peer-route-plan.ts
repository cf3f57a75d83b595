// Routes to subnets of peers whose gateways are the peers: compares wanted routes with the kernel's table and computes the
// commands for the difference. Pure, and the same for both families; peer-routes.ts runs the commands.
import { formatAddress, formatPrefix } from '../../../../dataplane/index.ts'
import type { RouteInfo } from '../../../host/ip.ts'
import { routeOwner } from '../../../host/ownership.ts'
import {
  defaultMetric,
  deleteRoute,
  describeRoute,
  hasDefaultMetric,
  isManagedPeerRoute,
  metricOf,
  ROUTE_PROTOCOL,
  verbFor,
} from '../../../host/routes/route-entry.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type Carrier, carriedTunnels } from '../../../model/lease/peer-vtep.ts'
import type { Condition } from '../../../model/status/conditions.ts'
import { type PeerPaths, pendingPaths } from '../../../model/status/peer-paths.ts'
import type { LocalVtep } from '../node.ts'

/** A wanted route, in iproute2's text forms. */
export interface PeerRoute {
  /** `10.244.2.0/24`, `fd00:2::/64` */
  readonly subnet: string
  /** Public address of the peer, of the same family. */
  readonly gateway: string
  /** The underlay interface, or the tunnel's device. */
  readonly device: string
  /** Into a tunnel, where no link has the gateway. An equal route without a tag, as flanneld before 0.29 leaves it, becomes the daemon's. */
  readonly onlink?: boolean
}

export type RoutedNode = Carrier & Pick<LocalVtep, 'underlayInterface'>

export function carriedSubnets(peer: Lease, node: Carrier): string[] {
  return carriedTunnels(peer, node).map(({ subnet }) => formatPrefix(subnet))
}

/** All subnets of these peers that this node carries, pending for one reason. */
export function allCarried(peers: readonly Lease[], node: Carrier, reason: Condition): PeerPaths {
  const subnets = peers.flatMap((peer) => carriedSubnets(peer, node))
  return pendingPaths(subnets, reason)
}

/** The routes to a peer's subnets, except those of a family that the peer has no public address of. */
export function routesTo(peer: Lease, node: RoutedNode): PeerRoute[] {
  return carriedTunnels(peer, node).flatMap(({ subnet, publicAddress }) => {
    if (publicAddress === null) return []
    return [{ subnet: formatPrefix(subnet), gateway: formatAddress(publicAddress), device: node.underlayInterface }]
  })
}

export type RouteStep =
  | { readonly kind: 'none' }
  /** A route of another process has the same gateway and device: it is used, and left alone. */
  | { readonly kind: 'served' }
  /** `route`: a conflicting route, as describeRoute formats it, which is left alone. */
  | { readonly kind: 'blocked'; readonly route: string }
  /** `instead`: deletes the daemon's wrong route, should the command fail. */
  | { readonly kind: 'run'; readonly command: string; readonly instead: string | null }

export interface RoutePlan {
  /** By subnet, for every route that is wanted. */
  readonly steps: ReadonlyMap<string, RouteStep>
  /** Commands that delete the unwanted routes with the tag of the daemon or of flanneld, and no other route. */
  readonly removals: readonly string[]
}

/**
 * @param present routes of the main tables, of all devices
 * @param mayDelete whether an unwanted route of the daemon is for this plan to delete
 */
export function planPeerRoutes(
  wanted: readonly PeerRoute[],
  present: readonly RouteInfo[],
  mayDelete: (route: RouteInfo) => boolean,
): RoutePlan {
  const bySubnet = new Map<string, RouteInfo[]>()
  for (const route of present) bySubnet.set(route.dst, [...(bySubnet.get(route.dst) ?? []), route])
  const steps = new Map<string, RouteStep>()
  const removals: string[] = []
  for (const route of wanted) {
    const toSubnet = bySubnet.get(route.subnet) ?? []
    bySubnet.delete(route.subnet)
    const { step, spare } = planOne(route, toSubnet)
    steps.set(route.subnet, step)
    removals.push(...spare.map(removeRoute))
  }
  for (const routes of bySubnet.values()) {
    removals.push(...routes.filter((route) => isManagedPeerRoute(route) && mayDelete(route)).map(removeRoute))
  }
  return { steps, removals }
}

/** Compares a wanted route with the routes to its subnet. `spare` lists those of the daemon that are not needed. */
function planOne(wanted: PeerRoute, toSubnet: readonly RouteInfo[]): { step: RouteStep; spare: readonly RouteInfo[] } {
  const overlayDevice = wanted.onlink === true ? wanted.device : null
  const ofFlannel = toSubnet.find(
    (route) => routeOwner(route, overlayDevice) === 'flanneld' && isTheSame(route, wanted) && hasDefaultMetric(route),
  )
  const ours = toSubnet.filter((route) => isManagedPeerRoute(route) && route !== ofFlannel)
  // A route with a higher metric does not compete: the kernel prefers the daemon's. One with a lower metric always wins.
  const rivals = toSubnet.filter(
    (route) => !isManagedPeerRoute(route) && route !== ofFlannel && metricOf(route) <= defaultMetric(wanted.subnet),
  )
  const preferred = rivals.find((route) => !hasDefaultMetric(route))
  const right = ours.find((route) => isTheSame(route, wanted) && hasDefaultMetric(route))
  if (right !== undefined && preferred === undefined) {
    return { step: { kind: 'none' }, spare: ours.filter((route) => route !== right) }
  }
  const rival = preferred ?? rivals[0]
  if (rival !== undefined) {
    const step: RouteStep = isTheSame(rival, wanted)
      ? { kind: 'served' }
      : { kind: 'blocked', route: describeRoute(rival) }
    return { step, spare: ours }
  }
  const wrong = ours.find(hasDefaultMetric)
  const command = routeCommand(verbFor(wrong !== undefined || ofFlannel !== undefined), wanted)
  const instead = wrong === undefined ? null : removeRoute(wrong)
  return { step: { kind: 'run', command, instead }, spare: ours.filter((route) => route !== wrong) }
}

/** Returns the command of `ip` that writes a route with the daemon's tag. */
export function routeCommand(verb: 'add' | 'replace', { subnet, gateway, device, onlink }: PeerRoute): string {
  return `route ${verb} ${subnet} via ${gateway} dev ${device}${onlink === true ? ' onlink' : ''} proto ${ROUTE_PROTOCOL}`
}

function isTheSame(route: RouteInfo, { gateway, device }: PeerRoute): boolean {
  return route.gateway === gateway && route.dev === device
}

/** Command that deletes this route and no other to the same subnet. */
function removeRoute(route: RouteInfo): string {
  return metricOf(route) === 0 ? deleteRoute(route) : `${deleteRoute(route)} metric ${route.metric}`
}
