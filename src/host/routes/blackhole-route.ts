// The blackhole route to this node's subnet: it discards packets to addresses that no pod has, without an ICMP error.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { batch, type RouteInfo } from '../ip.ts'
import { isOurRoute, LAST_RESORT_METRIC, ROUTE_PROTOCOL } from './route-entry.ts'
import { listFirstRoutes } from './route-listing.ts'
import { isInMainTable, selectRoutes, selectSharedRoutes } from './route-selection.ts'

/** Commands after which our blackhole routes are those to these subnets. An equal route of the operator is used as it is. */
export function planBlackholeRoutes(wanted: readonly Prefix[], present: readonly RouteInfo[]): string[] {
  const subnets = wanted.map(formatPrefix)
  const ours = present.filter(({ protocol }) => isOurRoute(protocol)).map(({ dst }) => dst)
  const known = [...ours, ...present.filter(({ metric }) => metric === LAST_RESORT_METRIC).map(({ dst }) => dst)]
  const stale = ours.filter((dst) => !subnets.includes(dst))
  const missing = subnets.filter((subnet) => !known.includes(subnet))
  return [
    ...stale.map(deleteBlackhole),
    ...missing.map((subnet) => `route add blackhole ${subnet} proto ${ROUTE_PROTOCOL} metric ${LAST_RESORT_METRIC}`),
  ]
}

/** Command that deletes one of our blackhole routes. */
export function deleteBlackhole(subnet: string): string {
  return `route delete blackhole ${subnet} proto ${ROUTE_PROTOCOL}`
}

/**
 * Adds and deletes routes as needed; resolves with the commands. `isMine` returns whether one of our routes belongs to
 * this daemon, and not to another daemon of the host.
 * @throws FlanneletteError `host-command`
 */
export async function syncBlackholeRoutes(
  wanted: readonly Prefix[],
  isMine: (dst: string) => boolean,
): Promise<string[]> {
  const subnets = wanted.map(formatPrefix)
  const routes = await readBlackholes()
  const present = routes.filter(({ dst }) => subnets.includes(dst) || isMine(dst))
  const commands = planBlackholeRoutes(wanted, present)
  await batch('ip', commands)
  return commands
}

/** On a host with a block list of many blackhole routes, returns only those with our metric. */
async function readBlackholes(): Promise<RouteInfo[]> {
  const shared = await selectSharedRoutes({ type: 'blackhole' })
  if (shared !== null) return shared.filter(isInMainTable)
  const { routes, isComplete } = await listFirstRoutes(['route', 'show', 'table', 'all', 'type', 'blackhole'])
  if (isComplete) return routes.filter(isInMainTable)
  const selected = await selectRoutes({ type: 'blackhole', metric: LAST_RESORT_METRIC })
  return selected.filter(isInMainTable).map((route) => ({ ...route, metric: LAST_RESORT_METRIC }))
}
