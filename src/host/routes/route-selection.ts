// Selects routes from all tables. `ip` does that, unless a start shares one listing of them among its steps.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import type { InNamespace } from '../command.ts'
import { ipFamilies, type RouteInfo, showJson } from '../ip.ts'
import { sharedReadings } from '../shared-readings.ts'
import { liesWithin } from './network-overlap.ts'
import { listFirstRoutes } from './route-listing.ts'

const ALL_ROUTES = ['route', 'show', 'table', 'all']

export interface RouteSelector {
  /** Selects the routes into a part of this network. */
  readonly root?: Prefix
  readonly type?: string
  readonly proto?: number
  readonly metric?: number
}

/**
 * Returns the selected routes of all tables, which should be few. A route may lack the fields that have selected it.
 * @throws FlanneletteError `host-command`, `not-permitted`
 */
export async function selectRoutes(selector: RouteSelector, where: InNamespace = {}): Promise<RouteInfo[]> {
  const shared = await selectSharedRoutes(selector, where)
  if (shared !== null) return shared
  const { root, ...fields } = selector
  const words = Object.entries(fields).flat().map(String)
  if (root === undefined) return showJson<RouteInfo>('ip', [...ALL_ROUTES, ...words], where)
  const family = typeof root.address === 'number' ? '-4' : '-6'
  if (!ipFamilies().includes(family)) return []
  return showJson<RouteInfo>('ip', [family, ...ALL_ROUTES, 'root', formatPrefix(root), ...words], where)
}

/** As {@link selectRoutes}, but only from the listing of a start. Resolves with `null` without one, or with too many routes. */
export async function selectSharedRoutes(
  selector: RouteSelector,
  where: InNamespace = {},
): Promise<RouteInfo[] | null> {
  const shared = sharedReadings.areShared(where) ? await listFirstRoutes(ALL_ROUTES) : null
  return shared?.isComplete ? shared.routes.filter((route) => isSelected(route, selector)) : null
}

function isSelected(route: RouteInfo, { root, type, proto, metric }: RouteSelector): boolean {
  if (root !== undefined && !liesWithin([root], route.dst)) return false
  if (proto !== undefined && route.protocol !== String(proto)) return false
  return (type === undefined || route.type === type) && (metric === undefined || route.metric === metric)
}

export function isInMainTable({ table = 'main' }: RouteInfo): boolean {
  return table === 'main'
}
