// What the nodes add to the verdicts of connections: names, the side on which packets vanish, and what `why` finds.
import type { Terminal } from '../../base/terminal.ts'
import { listConntrack } from '../../host/conntrack.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { AddressNames } from '../trace/packet-trace.ts'
import { connectionData, connectionText, evidenceSentence, lossPlace, similarityKey } from './connection-text.ts'
import { clientPortOf } from './conntrack-cause.ts'
import { type AskWhy, type ConnectionSite, type FailureCause, findCause } from './failure-cause.ts'
import type { Observation } from './observation.ts'
import { type ConnectionOverview, type GroupedConnections, MAX_GROUPS } from './overview.ts'
import { MAX_OVERVIEW_ROWS, type Overview, overviewOf } from './overview-data.ts'
import { RecentMap } from './recent-map.ts'
import {
  type AssessedConnection,
  BACKLOG_REMEDY,
  hasUnansweredSyn,
  isFailure,
  isSilentUdpService,
  isWait,
  pending,
} from './verdict.ts'
import { LONG_WAIT_MS } from './wait-verdict.ts'
import { whyCommandFor } from './why-question.ts'

interface ReadableNode {
  readonly name: string
  readonly subnets: readonly string[]
  /** The words that run a program on the node. */
  readonly enter: readonly string[]
}

/** With the ID and the port of the connection that was asked about. */
interface KnownCause extends FailureCause {
  readonly id: number
  readonly clientPort: string | null
}

interface ReadableNetwork {
  readonly nodes: readonly ReadableNode[]
  readonly podNetworks: readonly string[]
  readNames(): Promise<AddressNames>
  readonly why: AskWhy
}

/** A question reads the host with a dozen programs. So many are asked in a period, for which their results also hold. */
const MAX_QUESTIONS = 5
const PERIOD_MS = 10_000
const MAX_NAMELESS_PODS = 1000

export class ConnectionReport {
  readonly #network: ReadableNetwork | null
  readonly #tracedNodes: readonly string[]
  readonly #names: Map<string, string>
  readonly #causes = new RecentMap<string, KnownCause>(MAX_GROUPS)
  readonly #askedInPeriod = new Set<string>()
  readonly #namelessPods = new Set<string>()
  #periodEndMs = 0
  #preparing: Promise<void> | null = null

  /** `network` is `null` for files and for the sockets of other machines. */
  constructor(network: ReadableNetwork | null, tracedNodes: readonly string[], names: AddressNames) {
    this.#network = network
    this.#tracedNodes = tracedNodes
    this.#names = new Map(names)
  }

  /** Reads from the nodes what the text and the data of these connections need. Never rejects. */
  async prepare(connections: readonly AssessedConnection[]): Promise<void> {
    if (this.#network === null) return
    await this.#readNames(this.#network, connections)
    await this.#findCauses(this.#network, connections.filter(mayHaveCause))
  }

  /** Returns at once, and reads names and causes in the background for a later call. */
  liveOverview(overview: ConnectionOverview): Overview {
    const { table } = overview
    const grouped = overview.snapshot(
      table.verdicts().map((connection) => withoutEarlySuccess(connection, table.context.timeMs ?? 0)),
    )
    this.#preparing ??= this.prepare(worstOfRows(grouped)).finally(() => {
      this.#preparing = null
    })
    return this.#overviewOf(grouped)
  }

  async finalOverview(overview: ConnectionOverview): Promise<Overview> {
    const grouped = overview.snapshot()
    await this.#preparing
    // Later connections may have added to the evidence.
    this.#askedInPeriod.clear()
    await this.prepare(worstOfRows(grouped))
    return this.#overviewOf(grouped)
  }

  text(connection: AssessedConnection, terminal: Terminal): string {
    return connectionText(connection, this.#detailsOf(connection), this.#names, terminal)
  }

  data(connection: AssessedConnection) {
    const lines = this.#causeOf(connection)?.lines ?? []
    return {
      version: 1,
      type: 'connection',
      ...connectionData(connection, this.#names),
      why: lines.length > 0 ? lines : null,
    }
  }

  async #readNames(network: ReadableNetwork, connections: readonly AssessedConnection[]): Promise<void> {
    const addresses = new Set(
      connections.flatMap(({ client, server, endpoint }) => [client.host, (endpoint ?? server).host]),
    )
    const newPods = [...addresses].filter(
      (address) => !this.#names.has(address) && !this.#namelessPods.has(address) && this.#nodeOf(address) !== undefined,
    )
    if (newPods.length === 0 || this.#namelessPods.size >= MAX_NAMELESS_PODS) return
    for (const address of newPods) this.#namelessPods.add(address)
    // Pods whose names cannot be read keep their addresses.
    for (const [address, name] of await network.readNames().catch(() => [])) this.#names.set(address, name)
  }

  /** A cause stays after a repair, because only a later failure is asked about again. */
  async #findCauses({ why }: ReadableNetwork, failed: readonly AssessedConnection[]): Promise<void> {
    if (performance.now() > this.#periodEndMs) this.#askedInPeriod.clear()
    const unexplained = failed.filter((connection) => this.#causeOf(connection) === undefined)
    const repeated = failed.filter((connection) => {
      const cause = this.#causeOf(connection)
      return cause !== undefined && isLaterThan(cause, connection)
    })
    for (const connection of [...unexplained, ...repeated]) {
      const key = this.#keyOf(connection)
      if (this.#askedInPeriod.has(key) || this.#askedInPeriod.size === MAX_QUESTIONS) continue
      this.#askedInPeriod.add(key)
      const cause = await findCause(why, connection, this.#siteOf(connection))
      const earlier = this.#causes.get(key)
      const kept = earlier?.isFound && !cause.isFound && !earlier.isOfOneEntry ? outdated(earlier) : cause
      this.#causes.set(key, { ...kept, id: connection.id, clientPort: clientPortOf(connection) })
      this.#periodEndMs = performance.now() + PERIOD_MS
    }
  }

  #overviewOf(grouped: GroupedConnections): Overview {
    return overviewOf(grouped, {
      names: this.#names,
      detailsOf: (connection) => this.#detailsOf(connection),
      causeOf: (connection) => {
        const cause = this.#causeOf(connection)
        return cause?.isFound ? cause.lines : []
      },
    })
  }

  #detailsOf(connection: AssessedConnection): string[] {
    const cause = this.#causeOf(connection)
    if (isWait(connection)) return cause?.isFound ? [...cause.lines] : []
    // A remedy lists possible causes.
    const remedy = cause?.isFound ? null : connection.remedy
    const lines = [evidenceSentence(connection), this.#placeOf(connection), remedy].flatMap((line) => line || [])
    if (!isFailure(connection)) return [...lines, ...(cause?.lines ?? [])]
    if (cause === undefined) return [...lines, `To find the rule or route: ${whyCommandFor(connection)}`]
    const mayBeBacklog = !cause.isFound && hasUnansweredSyn(connection)
    return [...lines, ...cause.lines, ...(mayBeBacklog ? [BACKLOG_REMEDY] : [])]
  }

  #causeOf(connection: AssessedConnection): KnownCause | undefined {
    return mayHaveCause(connection) ? this.#causes.get(this.#keyOf(connection)) : undefined
  }

  /** Similar connections to one endpoint share a cause, unless that lies in the conntrack entry of one of them. */
  #keyOf(connection: AssessedConnection): string {
    const key = `${similarityKey(connection)} ${connection.endpoint?.host}`
    const shared = this.#causes.get(key)
    const port = clientPortOf(connection)
    return shared?.isOfOneEntry && shared.clientPort !== port ? `${key} ${port}` : key
  }

  #nodeOf(address: string): ReadableNode | undefined {
    return this.#network?.nodes.find(({ subnets }) => subnets.some((subnet) => covers(subnet, address)))
  }

  #tracedNodeOf(address: string): string | undefined {
    return this.#tracedNodes.find((node) => node === this.#nodeOf(address)?.name)
  }

  #isPod(address: string): boolean {
    return this.#network?.podNetworks.some((network) => covers(network, address)) ?? true
  }

  #siteOf(connection: AssessedConnection): ConnectionSite {
    const { client, server, endpoint } = connection
    const { host } = endpoint ?? server
    const node = this.#nodeOf(client.host)
    const lastSeen = this.#lastSeenOf(connection)
    return {
      nodes: this.#tracedNodes,
      // Without conntrack(8), the packets and the rules remain.
      client: node && { node: node.name, listEntries: (filter) => listConntrack(node.enter, filter).catch(() => null) },
      serverNode: this.#tracedNodeOf(host),
      isServerPod: this.#isPod(host),
      lossNode: lastSeen?.direction === 'in' ? lastSeen.node : undefined,
    }
  }

  /** Returns the last copy of a lost packet, unless the capture would not show a later one. */
  #lastSeenOf({ lastSeen, endpoint }: AssessedConnection): Observation | undefined {
    if (lastSeen === undefined || lastSeen.run.filter === 'one-way') return undefined
    // A packet that leaves the pod network is masqueraded, and then no longer captured.
    const staysInside = this.#isPod(lastSeen.destination.host) || (endpoint !== null && this.#isPod(endpoint.host))
    return staysInside ? lastSeen : undefined
  }

  #placeOf(connection: AssessedConnection): string | null {
    const lastSeen = this.#lastSeenOf(connection)
    if (lastSeen === undefined) return null
    return lossPlace(lastSeen, lastSeen.nextNode ?? this.#tracedNodeOf(lastSeen.destination.host))
  }
}

/** For retransmitted data of a connection that works, the capture does not show where it was lost. */
function mayHaveCause(connection: AssessedConnection): boolean {
  const { outcome, fault } = connection
  if (isFailure(connection) || isSilentUdpService(connection)) return true
  return outcome === 'slowed-by-loss' && (fault === 'unanswered' || fault === 'rejected')
}

/** The DNS requests of a client are one connection, whose latest failure has another port. */
function isLaterThan({ id, clientPort }: KnownCause, connection: AssessedConnection): boolean {
  return connection.id > id || (connection.id === id && clientPortOf(connection) !== clientPort)
}

function worstOfRows({ groups }: GroupedConnections): AssessedConnection[] {
  return groups.slice(0, MAX_OVERVIEW_ROWS).map(({ worst }) => worst)
}

function withoutEarlySuccess(connection: AssessedConnection, nowMs: number): AssessedConnection {
  if (!connection.isProvisional) return connection
  // A stream to the server stays provisional.
  if (nowMs - (connection.startMs ?? nowMs) >= LONG_WAIT_MS) return { ...connection, outcome: 'waiting' }
  return { ...connection, ...pending('the connection has just begun') }
}

function outdated({ lines }: FailureCause): FailureCause {
  return { isFound: false, lines: [...lines, 'That cause was found earlier, and is not found now.'] }
}
