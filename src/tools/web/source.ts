// The interface between the views of the page and what they show. live/ implements it over HTTP, playground/ over a simulation.

import type { Remedy } from '../../base/remedy.ts'
import type { Overview } from '../connections/overview-data.ts'
import type { Journey } from '../trace/journey/journey.ts'
import type { WhyResult } from '../why/walk.ts'
import type { ClusterSnapshot, HostTables, WhyQuestion } from './cluster.ts'
import type { NodeVerdict } from './node-verdict.ts'
import type { Network } from './path/network.ts'
import type { Trip } from './path/trip.ts'
import type { Sample } from './traffic-rates.ts'

/** Each `watch…` returns the function that ends it. Promises reject with an Error whose message is shown. */
export interface ClusterSource {
  /** The past of the counters, if the source knows it. Otherwise the page collects it from the snapshots. */
  readonly samples?: readonly Sample[]
  /** The first exchange of the traffic that the user sent last, if the source sends traffic. Changes with the snapshot. */
  readonly lastTrip?: Trip | null
  /** What would become of that traffic now, if the user has changed the cluster since. */
  readonly previewTrip?: Trip | null
  /** True while the cluster has the hidden fault of an exercise. Changes with the snapshot. */
  readonly isExercise?: boolean
  /** Tells the present state soon, and then each later one. Time runs backwards where a simulation is rewound. */
  watchCluster(watcher: Watcher<ClusterSnapshot>): () => void
  /** Daemons trace only while this lasts. `filter` is an expression as for `flannelette trace`; empty for all packets. */
  watchJourneys(filter: string, watcher: Watcher<RecentJourneys>): () => void
  /** A node captures packets only while this lasts. */
  watchConnections?(watcher: Watcher<NodeOverview>): () => void
  tables(host: string): Promise<HostTables>
  why(question: WhyQuestion): Promise<WhyResult>
  verdict?(): Promise<NodeVerdict>
  /** The devices and tables of all hosts, as they are now. */
  network(): Promise<Network>
  /** Without `lastTrip`: the way of an imagined packet and of its reply. Needs no engine on the path, and sends nothing. */
  trip?(question: WhyQuestion): Promise<Trip>
  /** Without `lastTrip`: the way of a packet that engines have recorded, and that was chosen at this time of the cluster. */
  tripOf?(journey: Journey, chosenAtMs: number): Promise<Trip>
  /** If the snapshot has a `demoPing`: the path that it took. */
  demoTrip?(): Promise<Trip>
}

/** What a view of the page is given. */
export interface ViewProps {
  readonly source: ClusterSource
  readonly cluster: ClusterSnapshot
}

export interface Watcher<T> {
  onValue(value: T): void
  /** What failed and what to do about it. The problem holds until the next value. */
  onProblem(problem: Remedy): void
}

/** The server could not answer a question. */
export class ServerProblem extends Error {
  readonly problem: Remedy

  constructor(problem: Remedy) {
    super(String(problem))
    this.problem = problem
  }
}

export interface NodeOverview extends Overview {
  /** Says why the capture sees less than usual. */
  readonly notice: string | null
}

export interface RecentJourneys {
  /** The whole list, the oldest first; at most 200. A journey that has not changed stays the same object. */
  readonly journeys: readonly Journey[]
  /** Packets that are not listed: older ones, and those that came too fast. */
  readonly omitted: number
  /** Periods whose packets may be missing, in milliseconds since 1970. */
  readonly gaps?: readonly { readonly sinceMs: number; readonly untilMs: number }[]
}

export const NO_JOURNEYS: RecentJourneys = { journeys: [], omitted: 0 }

const MAX_JOURNEYS = 200

/** Appends journeys, and counts those that no longer fit as omitted. */
export function withJourneys(recent: RecentJourneys, added: RecentJourneys): RecentJourneys {
  const all = recent.journeys.concat(added.journeys)
  const journeys = all.slice(-MAX_JOURNEYS)
  return { journeys, omitted: recent.omitted + added.omitted + all.length - journeys.length }
}
