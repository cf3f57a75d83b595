// The unreachable route to the pod network. Any other route to a pod wins, so it only takes the packets that would leave by
// the default route, outside the tunnel: those to a subnet without a lease, and all of them while the tunnel has no device.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { batch, type RouteInfo } from '../ip.ts'
import { isOurRoute, LAST_RESORT_METRIC, ROUTE_PROTOCOL } from './route-entry.ts'
import { isInMainTable, selectRoutes } from './route-selection.ts'

/** Returns the commands of `ip`. An equal route of the operator is used as it is. */
function planUnreachableRoutes(
  wanted: readonly Prefix[],
  present: readonly RouteInfo[],
  isMine: (dst: string) => boolean,
): string[] {
  const networks = wanted.map(formatPrefix)
  const stale = present.filter(({ protocol, dst }) => isOurRoute(protocol) && !networks.includes(dst) && isMine(dst))
  const missing = networks.filter((network) => !present.some(({ dst }) => dst === network))
  return [
    ...missing.map((network) => `route add ${describe(network)}`),
    ...stale.map(({ dst }) => deleteUnreachable(dst)),
  ]
}

export function deleteUnreachable(network: string): string {
  return `route delete ${describe(network)}`
}

/**
 * Adds and deletes routes as needed. `isMine` returns whether one of our routes belongs to no other daemon of the host.
 * @throws FlanneletteError `host-command`
 */
export async function syncUnreachableRoutes(
  wanted: readonly Prefix[],
  isMine: (dst: string) => boolean,
): Promise<void> {
  const present = (await selectRoutes({ type: 'unreachable', metric: LAST_RESORT_METRIC })).filter(isInMainTable)
  await batch('ip', planUnreachableRoutes(wanted, present, isMine))
}

function describe(network: string): string {
  return `unreachable ${network} proto ${ROUTE_PROTOCOL} metric ${LAST_RESORT_METRIC}`
}
