// Routes in the syntax of `ip`: the protocol of our routes, and the check which entry of the kernel's table
// (destination and metric) may be replaced, since `ip route replace` replaces any route.
import type { RouteInfo } from '../ip.ts'

/**
 * Route protocol number (rtnetlink(7), rtm_protocol) of every route that flannelette adds: 1-4 are the kernel's, 5-15
 * those of old daemons, 16-18, 42 and 186-199 are registered (/etc/iproute2/rt_protos).
 */
export const ROUTE_PROTOCOL = 142

/** The protocol of the routes that flanneld adds since 0.29 (`RouteProtocol` in its pkg/backend/route_cleanup.go). */
const FLANNELD_PROTOCOL = 77

/**
 * The metric of the blackhole route and of the unreachable route. It is larger than those of other programs, because their
 * route to the same prefix must win, whichever of the two was added first.
 */
export const LAST_RESORT_METRIC = 4_000_000

/** This plus the number of a daemon on its host is the routing table of its guard routes. */
export const GUARD_TABLE_BASE = 4_000_000

/** Returns whether a table, as `ip` prints it, is in the range of the guard routes. */
export function isGuardTable(table: string | undefined): boolean {
  const instance = Number(table) - GUARD_TABLE_BASE
  return instance > 0 && instance < 1000
}

/** Interface alias (`ip link … alias`) of every device that flannelette creates. */
export const DEVICE_ALIAS = 'flannelette'

/** Returns whether a route's protocol, as `ip -json` prints it, is ours. */
export function isOurRoute(protocol: string | undefined): boolean {
  return protocol === String(ROUTE_PROTOCOL)
}

/** Returns whether a route of ours leads to a peer or network (a blackhole or a guard does not). */
export function isOurPeerRoute({ protocol, type }: { readonly protocol?: string; readonly type?: string }): boolean {
  return isOurRoute(protocol) && type !== 'blackhole' && type !== 'unreachable'
}

/** Returns whether flanneld has tagged this route to a peer. */
export function hasFlanneldTag({ protocol, gateway }: RouteInfo): boolean {
  return protocol === String(FLANNELD_PROTOCOL) && gateway !== undefined
}

/** Returns whether the daemon may replace or delete a route in its pod network: it has our tag, or flanneld's. */
export function isManagedPeerRoute(route: RouteInfo): boolean {
  return isOurPeerRoute(route) || hasFlanneldTag(route)
}

/** The metric of `ip route add` without one: 0 for IPv4, IP6_RT_PRIO_USER (net/ipv6_route.h) for IPv6. */
export function defaultMetric(destination: string): number {
  return destination.includes(':') ? 1024 : 0
}

export function metricOf({ metric = 0 }: RouteInfo): number {
  return metric
}

/** Returns whether the route has the metric of our routes: only one of two such routes to one destination can exist. */
export function hasDefaultMetric(route: RouteInfo): boolean {
  return metricOf(route) === defaultMetric(route.dst)
}

/** `add` never replaces a route of another program: it fails if any route has the entry. */
export function verbFor(isOursPresent: boolean): 'replace' | 'add' {
  return isOursPresent ? 'replace' : 'add'
}

/** Command that deletes exactly this route of the daemon, or of flanneld. */
export function deleteRoute(route: RouteInfo): string {
  const device = route.dev === undefined ? '' : ` dev ${route.dev}`
  const via = route.gateway === undefined ? '' : ` via ${route.gateway}`
  return `route delete ${route.dst}${via}${device} proto ${hasFlanneldTag(route) ? FLANNELD_PROTOCOL : ROUTE_PROTOCOL}`
}

/** Returns the route as `ip route` prints it. */
export function describeRoute({ dst, gateway, dev, protocol, metric, type }: RouteInfo): string {
  const parts = [
    type === undefined || type === 'unicast' ? dst : `${type} ${dst}`,
    gateway === undefined ? '' : `via ${gateway}`,
    dev === undefined ? '' : `dev ${dev}`,
    protocol === undefined ? '' : `proto ${protocol}`,
    metric === undefined ? '' : `metric ${metric}`,
  ]
  return parts.filter(Boolean).join(' ')
}

/**
 * Returns a route of another program to `destination`, with the default metric, that does not lead into `device`.
 */
export function findConflicting(routes: readonly RouteInfo[], destination: string, device: string): RouteInfo | null {
  const isConflicting = (route: RouteInfo) =>
    route.dst === destination && hasDefaultMetric(route) && route.dev !== device && !isOurPeerRoute(route)
  return routes.find(isConflicting) ?? null
}
