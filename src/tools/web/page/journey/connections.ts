// The connections of the listed packets, with the verdicts that `trace` gives them.
import { useState } from 'preact/hooks'
import { tcp } from '../../../../../dataplane/index.ts'
import { ConnectionTable } from '../../../connections/connection-table.ts'
import { filterScope, millisecondsOfNs, type Observation } from '../../../connections/observation.ts'
import { observeJourney } from '../../../connections/observe-journey.ts'
import { type AssessedConnection, worstFirst } from '../../../connections/verdict.ts'
import type { Journey } from '../../../trace/journey/journey.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import type { RecentJourneys } from '../../source.ts'

export interface ListedConnection {
  readonly verdict: AssessedConnection
  /** Stays the same while old packets leave the list. */
  readonly key: string
  readonly journeys: ReadonlySet<Journey>
  /** The time of its last packet. */
  readonly lastMs: number
}

export type Clock = Pick<ClusterSnapshot, 'kind' | 'timeMs'>

/** A packet reaches the page within this time. */
const DELAY_MS = 2000

/** The list changes with every packet, and most of its packets stay. */
const observed = new WeakMap<Journey, readonly Observation[]>()

/** `listed` has the packets of the chosen connection, or all packets. */
export function useConnections(recent: RecentJourneys, filter: string, clock: Clock) {
  const [chosenKey, onChoose] = useState<string | null>(null)
  const connections = connectionsOf(recent, filter, clock)
  const chosen = connections.find(({ key }) => key === chosenKey)
  return { connections, chosen, onChoose, listed: chosen === undefined ? recent.journeys : [...chosen.journeys] }
}

/** Returns the problems first. */
function connectionsOf(
  { journeys, gaps = [] }: RecentJourneys,
  filter: string,
  { kind, timeMs }: Clock,
): ListedConnection[] {
  const run = { number: 1, filter: filterScope(filter) }
  const packets = journeys.flatMap((journey) => {
    if (!observed.has(journey)) observed.set(journey, observeJourney(journey, run))
    return observed.get(journey)!.map((packet) => ({ packet, journey }))
  })
  packets.sort((a, b) => a.packet.timeMs! - b.packet.timeMs!)
  const table = new ConnectionTable()
  const members = new Map<number | null, Set<Journey>>()
  for (const [number, { packet, journey }] of packets.entries()) {
    const id = table.add({ ...packet, run, number })
    members.set(id, (members.get(id) ?? new Set<Journey>()).add(journey))
  }
  for (const { sinceMs, untilMs } of gaps) table.context.addGap(sinceMs, untilMs)
  // A simulation runs each exchange to its end.
  table.context.advance(kind === 'simulation' ? (table.context.timeMs ?? 0) + DELAY_MS : timeMs - DELAY_MS)
  const uses = new Map<string, number>()
  // The page runs doctor, whose probes are meant to be refused.
  const verdicts = table
    .verdicts()
    .filter(({ protocol, server }) => protocol !== 'tcp' || server.port !== `${tcp.PROBE_PORT}`)
  const connections = verdicts.map((verdict) => {
    // A later connection may have the same ports.
    const ends = JSON.stringify([verdict.protocol, verdict.client, verdict.server])
    uses.set(ends, (uses.get(ends) ?? 0) + 1)
    const own = members.get(verdict.id)!
    const lastMs = millisecondsOfNs([...own].at(-1)!.traces[0].timeNs)
    return { verdict, key: `${ends} ${uses.get(ends)}`, journeys: own, lastMs }
  })
  return connections.sort((a, b) => worstFirst(a.verdict, b.verdict))
}
