// Removes the routes of nodes that have left. A node's route inside the pod network is stale if no lease overlaps it and
// there is evidence that it is ours (route-evidence.ts).
// Every node removes them, so no node has to be elected. Checks are spread over time, and a second removal does no harm.
import { containsPrefix, formatPrefix, overlaps, type Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { CloudClient, CloudRoute } from './cloud-client.ts'
import type { CloudCheck } from './own-route.ts'
import { RouteEvidence } from './route-evidence.ts'
import { describeCloudRoute } from './route-plan.ts'

/** A removal names no next hop, so it must follow its reading closely; the rest waits for the next check. */
const MAX_REMOVALS = 10

export interface StaleRouteTools {
  readonly clock: Clock
  readonly log: Log
  /** Numbers in [0, 1). */
  readonly random: () => number
  /** Milliseconds for which a route must have been stale: a lease that was deleted by mistake comes back sooner. */
  readonly resyncMs: number
}

export class StaleRoutes {
  readonly #client: CloudClient
  readonly #tools: StaleRouteTools
  readonly #evidence: RouteEvidence
  /** Boot-clock time of the first of the readings in a row that have shown a route without a lease. */
  #staleSince = new Map<string, number>()

  constructor(client: CloudClient, tools: StaleRouteTools) {
    this.#client = client
    this.#tools = tools
    this.#evidence = new RouteEvidence(client)
  }

  noteLeases(leases: readonly Lease[]): void {
    this.#evidence.noteLeases(leases)
  }

  /** @param claimed returns the subnets of all leases at the time of the call; `null` while they are not known */
  async remove(check: CloudCheck, claimed: () => readonly Prefix[] | null): Promise<void> {
    const { log, random } = this.#tools
    const due = this.#longWithoutLease(check, claimed())
    let removals = 0
    // Nodes that check at the same time begin with different routes.
    const first = Math.floor(random() * due.length)
    for (const route of [...due.slice(first), ...due.slice(0, first)]) {
      if (removals === MAX_REMOVALS) return
      if (!(await this.#evidence.isOurs(route, check))) continue
      // A new node gets its lease before it writes its route.
      if (claimed()?.some((subnet) => overlaps(subnet, route.destination)) ?? true) continue
      if ((await check.calls.attempt(() => this.#client.remove(route))) === null) return
      removals += 1
      this.#staleSince.delete(keyOf(route))
      this.#evidence.noteRemoval(route)
      log.info(
        'cloud-route-removed',
        `removed the route ${describeCloudRoute(route)} to ${route.target}: it has no lease`,
      )
    }
  }

  #longWithoutLease({ node, tables }: CloudCheck, claimed: readonly Prefix[] | null): CloudRoute[] {
    const before = this.#staleSince
    this.#staleSince = new Map()
    if (claimed === null) return []
    const { clock, resyncMs } = this.#tools
    const routes = tables
      .flatMap((table) => table.routes)
      .filter(({ isNodeRoute, destination }) => isNodeRoute && containsPrefix(node.network, destination))
    const inUse = [...claimed, ...routes.map(({ destination }) => destination)].map(formatPrefix)
    this.#evidence.keepOnly(new Set(inUse))
    const stale = routes.filter(({ destination }) => !claimed.some((subnet) => overlaps(subnet, destination)))
    const nowMs = clock.bootMs()
    for (const key of stale.map(keyOf)) this.#staleSince.set(key, before.get(key) ?? nowMs)
    return stale.filter((route) => nowMs - this.#staleSince.get(keyOf(route))! >= resyncMs)
  }
}

function keyOf(route: CloudRoute): string {
  return `${describeCloudRoute(route)} ${route.target}`
}
