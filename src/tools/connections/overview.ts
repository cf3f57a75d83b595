// Sums up the connections of one client to one service. Memory is bounded, and healthy traffic never displaces a problem.
import { ConnectionTable } from './connection-table.ts'
import { RecentMap } from './recent-map.ts'
import { type AssessedConnection, isFailure, isListed, isProblem, isWait, OUTCOMES, shownWaitMs } from './verdict.ts'

/** So many groups with a problem are kept, and as many others. */
export const MAX_GROUPS = 1000

export interface ConnectionGroup {
  readonly key: string
  /** The latest of the connections with the worst outcome. */
  worst: AssessedConnection
  /** The connections with that outcome. */
  worstCount: number
  connections: number
  failures: number
  packets: number
  /** The shortest one. */
  roundTripMs: number | null
  sentBytes: number
  retransmittedBytes: number
  longestWaitMs: number | null
}

export interface GroupedConnections {
  /** The problems, the worst first; then healthy rows, by their connections; then waits, the longest first. */
  readonly groups: readonly ConnectionGroup[]
  /** Also counts the groups that are no longer kept. */
  readonly connections: number
  readonly failures: number
  /** The capture has missed packets lately, or is read too slowly. */
  readonly isBehind: boolean
}

function groupKey({ protocol, client, server }: AssessedConnection): string {
  return `${protocol} ${client.host} ${server.host} ${server.port}`
}

export class ConnectionOverview {
  /** Takes the packets. */
  readonly table: ConnectionTable
  readonly #problems = new RecentMap<string, ConnectionGroup>(MAX_GROUPS)
  readonly #others = new RecentMap<string, ConnectionGroup>(MAX_GROUPS)
  #connections = 0
  #failures = 0

  /** `onFinal` receives each connection that leaves the table. */
  constructor(onFinal: (connection: AssessedConnection) => void = () => {}) {
    this.table = new ConnectionTable((connection) => {
      this.addFinal(connection)
      onFinal(connection)
    })
  }

  /** Counts a connection that is not in the table. */
  addFinal(connection: AssessedConnection): void {
    if (!isListed(connection)) return
    this.#connections++
    if (isFailure(connection)) this.#failures++
    const key = groupKey(connection)
    const group = this.#problems.get(key) ?? this.#others.get(key) ?? emptyGroup(key, connection)
    addToGroup(group, connection)
    if (isProblem(group.worst)) {
      this.#others.delete(key)
      this.#problems.set(key, group)
    } else this.#others.set(key, group)
  }

  /** Returns the final and the present connections together. */
  snapshot(present: readonly AssessedConnection[] = this.table.verdicts()): GroupedConnections {
    const groups = new Map([...this.#problems, ...this.#others].map(([key, group]) => [key, { ...group }]))
    const counted = present.filter(isListed)
    for (const connection of counted) {
      const key = groupKey(connection)
      const group = groups.get(key) ?? emptyGroup(key, connection)
      addToGroup(group, connection)
      groups.set(key, group)
    }
    return {
      groups: [...groups.values()].sort(inOrderOfRows),
      connections: this.#connections + counted.length,
      failures: this.#failures + counted.filter(isFailure).length,
      isBehind: this.table.context.isBehind,
    }
  }
}

/** `replace` returns its argument, or a failure in place of a connection that has not failed. */
export function withWorstReplaced(
  grouped: GroupedConnections,
  replace: (worst: AssessedConnection) => AssessedConnection,
): GroupedConnections {
  let { failures } = grouped
  const groups = grouped.groups.map((group) => {
    const worst = replace(group.worst)
    if (worst === group.worst) return group
    failures += group.worstCount
    return { ...group, worst, failures: group.worstCount }
  })
  return { ...grouped, groups: groups.sort(inOrderOfRows), failures }
}

/** A busy client always has a connection that is too young for a verdict, which must not stand for the others. */
function rank({ outcome, fault }: AssessedConnection): number {
  return outcome === 'not-known' && fault === undefined ? OUTCOMES.length : OUTCOMES.indexOf(outcome)
}

/** Rows keep their place while they change between ok and idle, or between the kinds of waits. */
function placeOf({ worst }: ConnectionGroup): number {
  if (isWait(worst)) return OUTCOMES.indexOf('idle')
  return worst.outcome === 'idle' ? OUTCOMES.indexOf('ok') : rank(worst)
}

function inOrderOfRows(a: ConnectionGroup, b: ConnectionGroup): number {
  const byWait = isWait(a.worst) ? (b.longestWaitMs ?? 0) - (a.longestWaitMs ?? 0) : 0
  return placeOf(a) - placeOf(b) || byWait || b.connections - a.connections
}

function emptyGroup(key: string, worst: AssessedConnection): ConnectionGroup {
  return {
    key,
    worst,
    worstCount: 0,
    connections: 0,
    failures: 0,
    packets: 0,
    roundTripMs: null,
    sentBytes: 0,
    retransmittedBytes: 0,
    longestWaitMs: null,
  }
}

function addToGroup(group: ConnectionGroup, connection: AssessedConnection): void {
  const { packets, roundTripMs, data } = connection
  const longestWaitMs = shownWaitMs(connection)
  const order = rank(connection) - rank(group.worst)
  if (order < 0) {
    group.worst = connection
    group.worstCount = 1
  } else if (order === 0) {
    if (connection.id > group.worst.id) group.worst = connection
    group.worstCount++
  }
  group.connections++
  if (isFailure(connection)) group.failures++
  group.packets += packets
  group.sentBytes += data?.sentBytes ?? 0
  group.retransmittedBytes += data?.retransmittedBytes ?? 0
  if (roundTripMs !== null && roundTripMs >= 0) group.roundTripMs = Math.min(group.roundTripMs ?? Infinity, roundTripMs)
  if (longestWaitMs !== null) group.longestWaitMs = Math.max(group.longestWaitMs ?? 0, longestWaitMs)
}
