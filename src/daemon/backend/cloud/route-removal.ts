// Finds the routes that a node has written, for `cleanup` and for a stop that removes everything.
import type { CloudBackend } from '../../../config/backend-config.ts'
import type { CloudClientOptions, CloudView } from './cloud-client.ts'
import { openCloud } from './open-cloud.ts'
import { type CloudNode, isOwnRoute, managedTables } from './route-plan.ts'

export interface RouteRemoval {
  /** The command of the cloud's own program that would do the same. */
  readonly argv: readonly string[]
  /** @throws CloudError */
  readonly run: () => Promise<void>
}

/**
 * A route of the subnet that leads elsewhere belongs to the subnet's next holder, and stays.
 * @throws CloudError; FlanneletteError `usage` for wrong variables
 */
export async function findRouteRemovals(
  backend: CloudBackend,
  node: Pick<CloudNode, 'subnet' | 'address'>,
  options: Omit<CloudClientOptions, 'signal'>,
): Promise<RouteRemoval[]> {
  const client = await openCloud(backend, { ...options, signal: new AbortController().signal })
  const ownRoutes = (found: CloudView) =>
    managedTables(found, node, backend.routeTables).flatMap(({ routes }) =>
      routes.filter((route) => isOwnRoute(route, found, node)),
    )
  return ownRoutes(await client.read(node.address)).map((route) => ({
    argv: client.removalCommand(route),
    // The operator may have taken long to agree.
    run: async () => {
      const isUnchanged = ownRoutes(await client.read(node.address)).some(({ table }) => table === route.table)
      if (isUnchanged) await client.remove(route)
    },
  }))
}
