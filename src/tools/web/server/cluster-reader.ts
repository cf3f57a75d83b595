// What the server reads of a lab or a node. Each method may throw a FlanneletteError, which the page shows.

import type { Journey } from '../../trace/journey/journey.ts'
import type { Followed } from '../../why/hops/hop.ts'
import type { Recording } from '../../why/hops/recording.ts'
import type { PacketOptions } from '../../why/question.ts'
import type { WhyResult } from '../../why/walk.ts'
import type { ClusterSnapshot, HostTables } from '../cluster.ts'
import type { NodeVerdict } from '../node-verdict.ts'
import type { Network } from '../path/network.ts'
import type { Trip } from '../path/trip.ts'
import type { NodeOverview } from '../source.ts'

export interface ClusterReader {
  snapshot(): Promise<ClusterSnapshot>
  /**
   * Resolves when the daemons record. The journeys end after the signal, or when the set of daemons changes.
   * `gap` stands for records that a daemon has discarded.
   */
  trace(filter: string, signal: AbortSignal): Promise<AsyncIterable<Journey | 'gap'> | Iterable<Journey | 'gap'>>
  tables(host: string): Promise<HostTables>
  /** A large cluster is read in part; the part holds all that packets between the addresses of `about` meet. */
  network(about: readonly string[]): Promise<Network>
  why(from: string, to: string, packet: PacketOptions): Promise<WhyResult>
  /** Only a node has one. The signal ends doctor. */
  verdict?(signal: AbortSignal): Promise<NodeVerdict>
  /** Only a node has them. It captures packets until the signal. */
  connections?(signal: AbortSignal): AsyncIterable<NodeOverview>
  way(recording: Recording): Promise<Followed>
  /** Only the demo has one. */
  readonly demoTrip?: Trip | undefined
}
