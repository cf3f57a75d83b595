// Removes the routes of nodes that have left. A node's route inside the pod network is stale if no lease overlaps it and
// there is evidence that it is ours. Every node removes them, so no node has to be elected. Checks are spread over time, and a
// second removal does no harm.
import { containsPrefix, formatAddress, formatPrefix, overlaps, type Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { fitsRange } from '../../../model/lease/allocate.ts'
import { type Lease, tunnelFor } from '../../../model/lease/lease.ts'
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

interface Holder {
  readonly addresses: readonly string[]
  /** By next hop: whether it has one of the addresses. */
  readonly nextHops: Map<string, boolean>
  /** Tables from which its route was removed. A lease that has ended cannot have caused a later route. */
  readonly clearedTables: Set<string>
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

/**
 * Decides whether a route in the cloud is one of this cluster. A route carries no sign of the cluster that wrote it, and
 * another cluster may use the same table and the same subnets, so its destination alone proves nothing. The evidence is
 * its next hop (docs/design/host.md, "Ownership"):
 *   - the instance has the address of the last lease that this daemon saw for exactly that subnet, or
 *   - a lease can have had the subnet, and the route leads to this instance or to one that no longer exists.
 *
 * A route to a stopped instance therefore stays unless the daemon saw its lease end: the instance may start again.
 */
class RouteEvidence {
  readonly #client: CloudClient
  /** By subnet. */
  readonly #holders = new Map<string, Holder>()

  constructor(client: CloudClient) {
    this.#client = client
  }

  noteLeases(leases: readonly Lease[]): void {
    for (const lease of leases) {
      const subnet = tunnelFor(lease, 'ipv4')?.subnet
      if (subnet === undefined) continue
      const addresses = [lease.attributes.publicIp, ...(lease.nodeAddresses ?? [])].map(formatAddress)
      this.#holders.set(formatPrefix(subnet), { addresses, nextHops: new Map(), clearedTables: new Set() })
    }
  }

  noteRemoval({ destination, table }: CloudRoute): void {
    this.#holders.get(formatPrefix(destination))?.clearedTables.add(table)
  }

  /** Forgets the holders of all subnets but these. */
  keepOnly(subnets: ReadonlySet<string>): void {
    for (const subnet of this.#holders.keys()) {
      if (!subnets.has(subnet)) this.#holders.delete(subnet)
    }
  }

  /** Asks the cloud once for the addresses of a next hop. Resolves with `false` if that call fails. */
  async isOurs(route: CloudRoute, check: CloudCheck): Promise<boolean> {
    const isUseless = route.isOrphaned || route.target === check.view.target
    if (isUseless && canBeLeased(route, check)) return true
    const holder = this.#holders.get(formatPrefix(route.destination))
    if (holder === undefined || holder.clearedTables.has(route.table)) return false
    if (isUseless) return true
    if (!holder.nextHops.has(route.target)) {
      const response = await check.calls.attempt(() => this.#client.addressesOf(route.target))
      if (response === null) return false
      const isHolder = response.result.some((address) => holder.addresses.includes(address))
      holder.nextHops.set(route.target, isHolder)
    }
    return holder.nextHops.get(route.target) === true
  }
}

function canBeLeased({ destination }: CloudRoute, { node }: CloudCheck): boolean {
  return node.range === null ? destination.length === node.subnet.length : fitsRange(node.range, destination)
}
