// Checks that the pod network can have a route on this host. Existing routes of other programs are never replaced: a
// host that loses the route to its neighbours is unreachable itself.
import {
  containsAddress,
  containsPrefix,
  formatAddress,
  formatPrefix,
  type Prefix,
  parseIpPrefix,
  parseIpv6Prefix,
  parsePrefix,
  samePrefix,
} from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { InNamespace } from '../command.ts'
import type { RouteInfo } from '../ip.ts'
import { isOurRoute } from './route-entry.ts'
import { listOverlappingRoutes } from './route-listing.ts'

/** Device of a network's route, and addresses that must stay reachable. */
export interface RoutedNetwork {
  readonly network: Prefix
  /** The overlay device, routes into which may be replaced; empty where the backend has none. */
  readonly deviceName: string
  readonly underlayInterface: string
  readonly underlayAddress: number | bigint
}

/** The networks that one device carries. */
export type RoutedNetworks = Omit<RoutedNetwork, 'network'> & {
  readonly networks: readonly { readonly network: Prefix }[]
}

/** Returns the conflict with the network's route, in a phrase; `null` if there is none. `routes` is the main table. */
export function findNetworkOverlap(routed: RoutedNetwork, routes: readonly RouteInfo[]): string | null {
  const { network, deviceName, underlayInterface, underlayAddress } = routed
  if (containsAddress(network, underlayAddress))
    return `covers this host's own address ${formatAddress(underlayAddress)}`
  for (const route of routes) {
    if (route.dev === deviceName || isOurRoute(route.protocol)) continue
    const prefix = parseDestination(route.dst)
    if (prefix === null) continue
    const where = [route.gateway === undefined ? '' : ` via ${route.gateway}`, ` dev ${route.dev ?? 'none'}`].join('')
    if (samePrefix(prefix, network)) return `already has a route of another program:${where}`
    if (route.dev !== underlayInterface || !isConnected(route)) continue
    if (containsPrefix(network, prefix)) return `covers the underlay ${formatPrefix(prefix)}${where}`
    if (containsPrefix(prefix, network)) return `lies inside the underlay ${formatPrefix(prefix)}${where}`
  }
  return null
}

/** The host needs the route of a link to reach its neighbours, so only another route may be deleted. */
export function overlapRemedy(routed: RoutedNetwork, routes: readonly RouteInfo[]): string {
  const key = typeof routed.network.address === 'number' ? 'Network' : 'IPv6Network'
  const choose = `Set ${key} in the network config to a range that this host does not use yet.`
  const isLink = findNetworkOverlap(routed, routes.filter(isConnected)) !== null
  return isLink ? choose : `${choose} Or delete that route, if nothing needs it.`
}

/** Returns whether a route is the prefix of a link, which contains all neighbours: from an address, a router or DHCP. */
export function isConnected({ protocol = '', gateway }: Pick<RouteInfo, 'protocol' | 'gateway'>): boolean {
  return gateway === undefined && ['kernel', 'ra', 'dhcp'].includes(protocol)
}

/** `10.244.1.0/24`, or an address without a length for a single host; `null` for `default` and the like. */
export function parseDestination(dst: string): Prefix | null {
  if (dst.includes('/')) return parseIpPrefix(dst)
  return parsePrefix(`${dst}/32`) ?? parseIpv6Prefix(`${dst}/128`)
}

/** Returns whether a route's destination lies inside one of these networks. */
export function liesWithin(networks: readonly Prefix[], dst: string): boolean {
  const prefix = parseDestination(dst)
  return prefix !== null && networks.some((network) => containsPrefix(network, prefix))
}

/**
 * Checks the host's routes for each network. A backend without a device has no route to the network: only the
 * prefixes of links can conflict with it.
 * @throws FlanneletteError `network-overlap`, `host-command`
 */
export async function refuseNetworkOverlap({ networks, ...device }: RoutedNetworks, where: InNamespace = {}) {
  const hasDevice = device.deviceName !== ''
  for (const { network } of networks) {
    const shown = await listOverlappingRoutes(network, where)
    const routes = hasDevice ? shown : shown.filter(isConnected)
    const overlap = findNetworkOverlap({ ...device, network }, routes)
    if (overlap === null) continue
    const remedy = overlapRemedy({ ...device, network }, shown)
    throw new FlanneletteError('network-overlap', `the pod network ${formatPrefix(network)} ${overlap}`, { remedy })
  }
}
