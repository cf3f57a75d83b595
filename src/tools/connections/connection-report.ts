// What the nodes add to the verdicts of connections: names, the side on which packets vanish, and what `why` finds.
import type { Terminal } from '../../base/terminal.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { AddressNames } from '../trace/packet-trace.ts'
import { connectionData, connectionText, evidenceSentence, lossPlace, similarityKey } from './connection-text.ts'
import { type AskWhy, type FailureCause, findCause, type ServerLocation } from './failure-cause.ts'
import { type ConnectionOverview, type GroupedConnections, MAX_GROUPS } from './overview.ts'
import { MAX_OVERVIEW_ROWS, type Overview, overviewOf } from './overview-data.ts'
import { RecentMap } from './recent-map.ts'
import { type AssessedConnection, BACKLOG_REMEDY, hasUnansweredSyn, isFailure, pending } from './verdict.ts'
import { whyCommandFor } from './why-question.ts'

interface ReadableNetwork {
  readonly nodes: readonly { readonly name: string; readonly subnets: readonly string[] }[]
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
  /** By the key of similar connections, with the ID of the one that was asked about. */
  readonly #causes = new RecentMap<string, FailureCause & { readonly id: number }>(MAX_GROUPS)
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
    await this.#findCauses(this.#network, connections.filter(isFailure))
  }

  /** Returns at once, and reads names and causes in the background for a later call. */
  liveOverview(overview: ConnectionOverview): Overview {
    const grouped = overview.snapshot(overview.table.verdicts().map(withoutEarlySuccess))
    this.#preparing ??= this.prepare(worstOfRows(grouped)).finally(() => {
      this.#preparing = null
    })
    return this.#overviewOf(grouped)
  }

  async finalOverview(overview: ConnectionOverview): Promise<Overview> {
    const grouped = overview.snapshot()
    await this.#preparing
    await this.prepare(worstOfRows(grouped))
    return this.#overviewOf(grouped)
  }

  text(connection: AssessedConnection, terminal: Terminal): string {
    return connectionText(connection, this.#detailsOf(connection), this.#names, terminal)
  }

  data(connection: AssessedConnection) {
    return {
      version: 1,
      type: 'connection',
      ...connectionData(connection, this.#names),
      why: this.#causeOf(connection)?.lines ?? null,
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
    const repeated = failed.filter((connection) => connection.id > (this.#causeOf(connection)?.id ?? Infinity))
    for (const connection of [...unexplained, ...repeated]) {
      const key = similarityKey(connection)
      if (this.#askedInPeriod.has(key) || this.#askedInPeriod.size === MAX_QUESTIONS) continue
      this.#askedInPeriod.add(key)
      const cause = await findCause(why, connection, this.#locationOfServer(connection))
      const earlier = this.#causes.get(key)
      this.#causes.set(key, { ...(earlier?.isFound && !cause.isFound ? outdated(earlier) : cause), id: connection.id })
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
    // A remedy lists possible causes.
    const remedy = cause?.isFound ? null : connection.remedy
    const lines = [evidenceSentence(connection), this.#placeOf(connection), remedy].flatMap((line) => line || [])
    if (!isFailure(connection)) return lines
    if (cause === undefined) return [...lines, `To find the rule or route: ${whyCommandFor(connection)}`]
    const mayBeBacklog = !cause.isFound && hasUnansweredSyn(connection)
    return [...lines, ...cause.lines, ...(mayBeBacklog ? [BACKLOG_REMEDY] : [])]
  }

  #causeOf(connection: AssessedConnection): (FailureCause & { readonly id: number }) | undefined {
    return isFailure(connection) ? this.#causes.get(similarityKey(connection)) : undefined
  }

  #nodeOf(address: string): string | undefined {
    return this.#network?.nodes.find(({ subnets }) => subnets.some((subnet) => covers(subnet, address)))?.name
  }

  #isPod(address: string): boolean {
    return this.#network?.podNetworks.some((network) => covers(network, address)) ?? true
  }

  #locationOfServer({ server, endpoint }: AssessedConnection): ServerLocation {
    const { host } = endpoint ?? server
    if (!this.#isPod(host)) return 'outside'
    return this.#tracedNodes.some((node) => node === this.#nodeOf(host)) ? 'traced' : 'peer'
  }

  #placeOf({ lastSeen }: AssessedConnection): string | null {
    if (lastSeen === undefined) return null
    const { destination, run, nextNode } = lastSeen
    // A packet that leaves the pod network is masqueraded, and then no longer captured.
    if (!this.#isPod(destination.host) || run.filter === 'one-way') return null
    const receiver = this.#tracedNodes.find((node) => node === this.#nodeOf(destination.host))
    return lossPlace(lastSeen, nextNode ?? receiver)
  }
}

function worstOfRows({ groups }: GroupedConnections): AssessedConnection[] {
  return groups.slice(0, MAX_OVERVIEW_ROWS).map(({ worst }) => worst)
}

function withoutEarlySuccess(connection: AssessedConnection): AssessedConnection {
  return connection.isProvisional ? { ...connection, ...pending('the connection has just begun') } : connection
}

function outdated({ lines }: FailureCause): FailureCause {
  return { isFound: false, lines: [...lines, 'That cause was found earlier, and is not found now.'] }
}
