// Removes the routes of nodes that have left. A route carries no sign of the cluster that wrote it, so the lack of a lease
// proves nothing: another cluster may use the same Network. A node's route inside the pod network is stale if no lease
// overlaps it, and
//   - this daemon has seen a lease for exactly that subnet, or
//   - it has the size of this node's subnet, and leads to this instance or to one that is stopped or gone.
// Every node removes them, so no node has to be elected. Checks are spread over time, and a second removal does no harm.
import { containsPrefix, formatPrefix, overlaps, type Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { CloudClient, CloudRoute } from './cloud-client.ts'
import type { CloudCheck } from './own-route.ts'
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
  /** Subnets that had a lease while this daemon ran; each is forgotten when it has neither lease nor route. */
  #leased = new Set<string>()
  /** Boot-clock time of the first of the readings in a row that have shown a route as stale. */
  #staleSince = new Map<string, number>()

  constructor(client: CloudClient, tools: StaleRouteTools) {
    this.#client = client
    this.#tools = tools
  }

  noteLeases(subnets: readonly Prefix[]): void {
    for (const subnet of subnets) this.#leased.add(formatPrefix(subnet))
  }

  /** @param claimed returns the subnets of all leases at the time of the call; `null` while they are not known */
  async remove(check: CloudCheck, claimed: () => readonly Prefix[] | null): Promise<void> {
    const { log, random } = this.#tools
    const due = this.#due(check, claimed())
    // Nodes that check at the same time begin with different routes.
    const first = Math.floor(random() * due.length)
    for (const route of [...due.slice(first), ...due.slice(0, first)].slice(0, MAX_REMOVALS)) {
      // A new node gets its lease before it writes its route.
      if (claimed()?.some((subnet) => overlaps(subnet, route.destination)) ?? true) continue
      if ((await check.calls.attempt(() => this.#client.remove(route))) === null) return
      this.#staleSince.delete(keyOf(route))
      log.info(
        'cloud-route-removed',
        `removed the route ${describeCloudRoute(route)} to ${route.target}: it has no lease`,
      )
    }
  }

  #due({ view, node, tables }: CloudCheck, claimed: readonly Prefix[] | null): CloudRoute[] {
    const before = this.#staleSince
    this.#staleSince = new Map()
    if (claimed === null) return []
    const { clock, resyncMs } = this.#tools
    const routes = tables
      .flatMap((table) => table.routes)
      .filter(({ isNodeRoute, destination }) => isNodeRoute && containsPrefix(node.network, destination))
    const inUse = [...claimed, ...routes.map(({ destination }) => destination)].map(formatPrefix)
    this.#leased = new Set(inUse.filter((subnet) => this.#leased.has(subnet)))
    const isOurs = ({ destination, isDead, target }: CloudRoute) =>
      this.#leased.has(formatPrefix(destination)) ||
      (destination.length === node.subnet.length && (isDead || target === view.target))
    const stale = routes.filter((route) => isOurs(route) && !claimed.some((one) => overlaps(one, route.destination)))
    const nowMs = clock.bootMs()
    for (const key of stale.map(keyOf)) this.#staleSince.set(key, before.get(key) ?? nowMs)
    return stale.filter((route) => nowMs - this.#staleSince.get(keyOf(route))! >= resyncMs)
  }
}

function keyOf(route: CloudRoute): string {
  return `${describeCloudRoute(route)} ${route.target}`
}
