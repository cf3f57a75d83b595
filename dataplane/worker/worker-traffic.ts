// Traffic between a worker and its peers, as the main thread reads it: the memory of the table in force, and the sums of
// earlier tables, so that a new table loses nothing of the peers that stay.
import {
  activityMemory,
  addTraffic,
  type PeerTraffic,
  pathLimits,
  trafficOfPeers,
} from '../engine/accounting/peer-activity.ts'
import { ForwardingTable } from '../forwarding/forwarding-table.ts'
import type { UnderlayAddress } from '../forwarding/remote-vtep.ts'

interface TableTraffic {
  readonly table: ForwardingTable
  readonly activity: SharedArrayBuffer
}

export class WorkerTraffic {
  /** In the order of their generations. The engine may still write to all of them. */
  #tables: TableTraffic[] = []
  /** Sums of tables that the engine no longer uses, for the peers that had traffic. */
  #past = new Map<UnderlayAddress, PeerTraffic>()

  /** Allocates the memory for the peers of a table that is about to be handed over. */
  open(encoded: SharedArrayBuffer): { readonly generation: number; readonly activity: SharedArrayBuffer } {
    const table = new ForwardingTable(encoded)
    const activity = activityMemory(table.peers.count)
    this.#tables.push({ table, activity })
    return { generation: table.generation, activity }
  }

  /** The engine forwards by the table of that generation: the memory of earlier tables is final. */
  settle(generation: number): void {
    const latest = this.#tables.at(-1)
    if (latest === undefined) return
    for (const { table, activity } of this.#tables) {
      if (table.generation < generation) addTraffic(this.#past, table, activity)
    }
    this.#tables = this.#tables.filter(({ table }) => table.generation >= generation)
    for (const address of this.#past.keys()) if (!latest.table.peers.has(address)) this.#past.delete(address)
  }

  /** Of the latest table's peers, by underlay address. */
  traffic(): Map<UnderlayAddress, PeerTraffic> {
    const total = new Map(this.#past)
    for (const { table, activity } of this.#tables) addTraffic(total, table, activity)
    const latest = this.#tables.at(-1)
    return latest === undefined ? total : trafficOfPeers(latest.table, total)
  }

  /** Limits of the paths to the latest table's peers. */
  pathLimits(): Map<UnderlayAddress, number> {
    const latest = this.#tables.at(-1)
    return latest === undefined ? new Map() : pathLimits(latest.table, latest.activity)
  }
}
