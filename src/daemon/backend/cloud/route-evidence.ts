// Decides whether a route in the cloud is one of this cluster. A route carries no sign of the cluster that wrote it, and
// another cluster may use the same table and the same subnets, so its destination alone proves nothing. The evidence is
// its next hop (docs/design/host.md, "Ownership"):
//   - the instance has the address of the last lease that this daemon saw for exactly that subnet, or
//   - a lease can have had the subnet, and the route leads to this instance or to one that no longer exists.
//
// A route to a stopped instance therefore stays unless the daemon saw its lease end: the instance may start again.
import { formatAddress, formatPrefix } from '../../../../dataplane/index.ts'
import { fitsRange } from '../../../model/lease/allocate.ts'
import { type Lease, tunnelFor } from '../../../model/lease/lease.ts'
import type { CloudClient, CloudRoute } from './cloud-client.ts'
import type { CloudCheck } from './own-route.ts'

/** The last holder of a subnet. */
interface Holder {
  readonly addresses: readonly string[]
  /** By next hop: whether it has one of the addresses. */
  readonly nextHops: Map<string, boolean>
  /** Tables from which its route was removed. A lease that has ended cannot have caused a later route. */
  readonly clearedTables: Set<string>
}

export class RouteEvidence {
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
