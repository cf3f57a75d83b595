// Finds the route tables that packets of peers follow. Each node writes its route into its own table, so these are the
// tables with the route of a peer. Its destination alone proves nothing: another cluster with the same Network may have
// the same subnets in its own tables. So the instance behind the route must have the address of the peer's lease.
//
// This needs no permission beyond those of flannel, and leaves alone the tables that no node uses.
import { formatPrefix } from '../../../../dataplane/index.ts'
import { identityInWords, type Lease, nameOf } from '../../../model/lease/lease.ts'
import type { CheckCalls } from './check-calls.ts'
import type { CloudClient, CloudTable } from './cloud-client.ts'

/** Instances that one check looks up for one table; the table of another cluster may have hundreds. */
const MAX_LOOKUPS = 3

export class PeerTables {
  readonly #client: CloudClient
  /** By next hop and address: whether the instance has that address. Holds the pairs of the last check. */
  #responses = new Map<string, boolean>()

  constructor(client: CloudClient) {
    this.#client = client
  }

  async among(tables: readonly CloudTable[], peers: readonly Lease[], calls: CheckCalls): Promise<CloudTable[]> {
    const addresses = new Map(peers.map((peer) => [nameOf(peer), identityInWords(peer.attributes)]))
    const known = this.#responses
    const current = new Map<string, boolean>()
    const found: CloudTable[] = []
    for (const table of tables) {
      const candidates = table.routes.flatMap(({ isNodeRoute, isDead, destination, target }) => {
        const address = isNodeRoute && !isDead ? addresses.get(formatPrefix(destination)) : undefined
        return address === undefined ? [] : [{ target, address, key: `${target} ${address}` }]
      })
      const isProven = () => candidates.some(({ key }) => known.get(key) === true)
      for (const { target, address, key } of candidates.filter(({ key }) => !known.has(key)).slice(0, MAX_LOOKUPS)) {
        const response = isProven() ? null : await calls.attempt(() => this.#client.addressesOf(target))
        if (response !== null) known.set(key, response.result.includes(address))
      }
      for (const { key } of candidates) if (known.has(key)) current.set(key, known.get(key) === true)
      if (isProven()) found.push(table)
    }
    this.#responses = current
    return found
  }
}
