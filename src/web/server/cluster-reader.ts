// What the server reads of a lab or a node. Each method may throw a FlanneletteError, which the page shows.
import type { PacketOptions } from '../../doctor/why/question.ts'
import type { WhyAnswer } from '../../doctor/why/walk.ts'
import type { ClusterSnapshot, HostTables } from '../../trace/cluster.ts'
import type { Journey } from '../../trace/journey/journey.ts'

export interface ClusterReader {
  snapshot(): Promise<ClusterSnapshot>
  /**
   * Resolves when the daemons record. The journeys end after the signal, or when the set of daemons changes.
   * `gap` stands for records that a daemon has discarded.
   */
  trace(filter: string, signal: AbortSignal): Promise<AsyncIterable<Journey | 'gap'> | Iterable<Journey | 'gap'>>
  tables(host: string): Promise<HostTables>
  why(from: string, to: string, packet: PacketOptions): Promise<WhyAnswer>
}
