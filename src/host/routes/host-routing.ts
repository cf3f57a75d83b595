// The routes of all tables and the policy rules that select the tables: what decides which packets enter an overlay device,
// and for which next hop.
import type { Prefix } from '../../../dataplane/index.ts'
import { orNull } from '../../base/or-null.ts'
import { namedFew } from '../../base/text.ts'
import type { InNamespace } from '../command.ts'
import { ipFamilies, type RouteInfo, showJson } from '../ip.ts'
import { nativeCode } from '../native-code.ts'
import { liesWithin } from './network-overlap.ts'
import { type PolicyRule, readPolicyRules } from './policy-rules.ts'
import { isOurRoute } from './route-entry.ts'
import { LONG_LISTING, listFirstRoutes } from './route-listing.ts'
import { selectRoutes } from './route-selection.ts'

type NextHop = Pick<RouteInfo, 'dev' | 'gateway' | 'via' | 'flags'>

export interface TableRoute extends RouteInfo {
  /** IPv6: the route applies to these sources only. */
  readonly from?: string
  /** IPv4: the route applies to this type of service only. */
  readonly tos?: string
  readonly nexthops?: readonly NextHop[]
}

export interface HostRouting {
  /** A default route has its family in its text: `0.0.0.0/0`, `::/0`. */
  readonly routes: readonly TableRoute[]
  /** Empty unless another program has a route into the device. */
  readonly rules: readonly PolicyRule[]
}

/** Routes that one warning names; the rest is counted. */
const NAMED_ROUTES = 20

/**
 * Unless another program has a route into the device, only the routes inside the pod networks matter, and only they are kept. On
 * a host with very many routes, only those into the device are read.
 * @throws FlanneletteError `host-command`
 */
export async function readHostRouting(
  device: string,
  networks: readonly Prefix[],
  where: InNamespace = {},
): Promise<HostRouting> {
  if (await lacksAddedRoutes(device, where)) {
    const inside = await readRoutesWithin(networks)
    // Another program may have added a route since the kernel answered.
    if (!inside.some((route) => isAddedInto(device, route))) return { routes: inside, rules: [] }
  }
  const routes = await readRoutes(device, where)
  if (routes.some((route) => isAddedInto(device, route))) return { routes, rules: await readPolicyRules(where) }
  return { routes: routes.filter(({ dst }) => liesWithin(networks, dst)), rules: [] }
}

/** Resolves with `false` also if the kernel cannot be asked: in another namespace, without koffi, or before Linux 4.20. */
async function lacksAddedRoutes(device: string, where: InNamespace): Promise<boolean> {
  if (where.namespace !== undefined) return false
  const native = await nativeCode.use(() => import('./device-routes.native.ts')).catch(() => null)
  return ipFamilies().every((family) => orNull(() => native?.hasAddedRoute(device, family)) === false)
}

async function readRoutesWithin(networks: readonly Prefix[]): Promise<TableRoute[]> {
  return (await Promise.all(networks.map((root) => selectRoutes({ root })))).flat()
}

async function readRoutes(device: string, where: InNamespace): Promise<TableRoute[]> {
  const lists = ipFamilies().map(async (family) => {
    const args = [family, 'route', 'show', 'table', 'all']
    const first = await listFirstRoutes(args, where, LONG_LISTING)
    const isLarge = !first.isComplete
    // With this filter `ip` omits the name of the device, and older versions omit multipath routes.
    const routes = isLarge ? await showJson<TableRoute>('ip', [...args, 'dev', device], where) : first.routes
    const everything = family === '-4' ? '0.0.0.0/0' : '::/0'
    return routes.map((route) => {
      if (!isLarge && route.dst !== 'default') return route
      return { ...route, ...(isLarge && { dev: device }), dst: route.dst === 'default' ? everything : route.dst }
    })
  })
  return (await Promise.all(lists)).flat()
}

/** Returns the gateways of the route's next hops that lead into the device; `null` for a next hop without a gateway. */
export function gatewaysInto(device: string, route: TableRoute): (string | null)[] {
  if ((route.type ?? 'unicast') !== 'unicast') return []
  const hops = (route.nexthops ?? [route]).filter(({ dev }) => dev === device)
  return hops.map(({ gateway, via }) => gateway ?? via?.host ?? null)
}

/** Returns whether the operator or another program has added this route into the device. */
export function isAddedInto(device: string, route: TableRoute): boolean {
  return route.protocol !== 'kernel' && !isOurRoute(route.protocol) && gatewaysInto(device, route).length > 0
}

/** Returns the route with its next hops and its table, in the syntax of `ip route`. */
export function describeTableRoute({ dst, from, nexthops, table = 'main', ...hop }: TableRoute): string {
  const words = ({ gateway, via, dev = '' }: NextHop) => {
    const next = via === undefined ? gateway : `inet6 ${via.host}`
    return `${next === undefined ? '' : `via ${next} `}dev ${dev}`
  }
  const hops = nexthops?.map((one) => `nexthop ${words(one)}`).join(' ') ?? words(hop)
  return [dst, from && `from ${from}`, table !== 'main' && `table ${table}`, hops].filter(Boolean).join(' ')
}

/**
 * Returns a clause for the warning about a device that is about to be deleted: it names the routes that the kernel deletes
 * with the device and that no daemon adds again. Empty without such routes. Never rejects.
 */
export async function lostRoutesClause(device: string, where: InNamespace = {}): Promise<string> {
  const routes = await readRoutes(device, where).catch(() => [])
  // The route of flanneld to a peer has the first address of the peer's subnet as its gateway.
  const isOfFlannel = ({ dst, gateway, table = 'main' }: TableRoute) =>
    table === 'main' && dst.startsWith(`${gateway}/`)
  const lost = routes.filter((route) => isAddedInto(device, route) && !isOfFlannel(route)).map(describeTableRoute)
  if (lost.length === 0) return ''
  return `; the kernel also deletes these routes of other programs, so add them again: ${namedFew(lost, NAMED_ROUTES)}`
}
