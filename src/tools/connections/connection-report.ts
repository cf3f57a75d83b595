// What the nodes add to the verdict of a connection: names, the place where its packets end, and a cause or the next step.

import { inOneLine } from '../../base/errors.ts'
import { type Remedy, sh, step } from '../../base/remedy.ts'
import type { Terminal } from '../../base/terminal.ts'
import type { AddressNames } from '../trace/packet-trace.ts'
import { isWithin } from './capture-scope.ts'
import { type AskWhy, causeLines, findCause } from './cause.ts'
import {
  connectionData,
  connectionText,
  connectionTitle,
  evidenceSentence,
  lossPlace,
  similarityKey,
} from './connection-text.ts'
import { type ConnectionOverview, type GroupedConnections, MAX_GROUPS, withWorstReplaced } from './overview.ts'
import { MAX_OVERVIEW_ROWS, type Overview, overviewOf } from './overview-data.ts'
import { findPlace, type KnownNodes, nextStep, placedPacket, placeSentence } from './place.ts'
import { RecentMap } from './recent-map.ts'
import { type AssessedConnection, isFailure, isProblem, isWait, OUTCOME_WORDS, pending } from './verdict.ts'
import { LONG_WAIT_MS } from './wait-verdict.ts'
import { whyCommandFor } from './why-question.ts'

export interface ReadableNetwork extends KnownNodes {
  /** Runs a program for each pod of a node. */
  readNames(): Promise<AddressNames>
  readonly why: AskWhy
}

interface Finding {
  /** The number of the packet that was asked about. */
  readonly packet: number
  readonly place: string | null
  /** The address of the pod at that place. */
  readonly pod?: string | undefined
  readonly cause: readonly Remedy[]
  readonly isCertain?: boolean
  /** Empty if the cause is certain. */
  readonly next: readonly Remedy[]
}

/** A question reads the host with a dozen programs. So many are asked in a period, for which their results also hold. */
const MAX_QUESTIONS = 5
const PERIOD_MS = 10_000
const MAX_NAMELESS_PODS = 1000

export class ConnectionReport {
  readonly #network: ReadableNetwork | null
  readonly #names: Map<string, string>
  readonly #findings = new RecentMap<string, Finding>(MAX_GROUPS)
  /** The latest failure of each client. */
  readonly #failures = new RecentMap<string, AssessedConnection>(MAX_GROUPS)
  readonly #askedInPeriod = new Set<string>()
  readonly #namelessPods = new Set<string>()
  #periodEndMs = 0
  #preparing: Promise<void> | null = null

  /** `network` is `null` for files and for the sockets of other machines. */
  constructor(network: ReadableNetwork | null, names: AddressNames) {
    this.#network = network
    this.#names = new Map(names)
  }

  /** Reads from the nodes what the text and the data of these connections need. Never rejects. */
  async prepare(connections: readonly AssessedConnection[]): Promise<void> {
    if (this.#network === null) return
    for (const connection of connections.filter(isFailure)) this.#failures.set(connection.client.host, connection)
    await this.#readNames(this.#network, connections)
    await this.#examine(this.#network, connections)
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

  text(captured: AssessedConnection, terminal: Terminal): string {
    const connection = this.#concluded(captured)
    return connectionText(connection, this.#detailsOf(connection), this.#names, terminal)
  }

  data(captured: AssessedConnection) {
    const connection = this.#concluded(captured)
    const why = this.#adviceFor(connection)
    return {
      version: 1,
      type: 'connection',
      ...connectionData(connection, this.#names),
      place: this.#findings.get(keyOf(connection))?.place ?? null,
      why: why.length > 0 ? why : null,
    }
  }

  async #readNames({ nodes, readNames }: ReadableNetwork, connections: readonly AssessedConnection[]): Promise<void> {
    const addresses = new Set(
      connections.flatMap(({ client, server, endpoint }) => [client.host, (endpoint ?? server).host]),
    )
    const newPods = [...addresses]
      .filter((address) => !this.#names.has(address) && !this.#namelessPods.has(address))
      .filter((address) => nodes.some(({ subnets }) => isWithin(subnets, address)))
    if (newPods.length === 0 || this.#namelessPods.size >= MAX_NAMELESS_PODS) return
    for (const address of newPods) this.#namelessPods.add(address)
    // Pods whose names cannot be read keep their addresses.
    for (const [address, name] of await readNames().catch(() => [])) this.#names.set(address, name)
  }

  /** A cause stays after a repair, because only a later failure is asked about again. */
  async #examine(network: ReadableNetwork, connections: readonly AssessedConnection[]): Promise<void> {
    if (performance.now() > this.#periodEndMs) this.#askedInPeriod.clear()
    const placed = connections.filter(mayHaveCause)
    const unexplained = placed.filter((connection) => !this.#findings.has(keyOf(connection)))
    const repeated = placed.filter(
      (connection) =>
        isProblem(connection) &&
        placedPacket(connection)!.number > (this.#findings.get(keyOf(connection))?.packet ?? Infinity),
    )
    for (const connection of [...unexplained, ...repeated]) {
      const key = keyOf(connection)
      if (this.#askedInPeriod.has(key) || this.#askedInPeriod.size === MAX_QUESTIONS) continue
      this.#askedInPeriod.add(key)
      const finding = await findingFor(connection, network)
      const earlier = this.#findings.get(key)?.cause ?? []
      const next = ['That cause was found earlier, but the latest check no longer finds it.']
      const isGone = earlier.length > 0 && finding.cause.length === 0
      this.#findings.set(key, isGone ? { ...finding, cause: earlier, next } : finding)
      this.#periodEndMs = performance.now() + PERIOD_MS
    }
  }

  /** Datagrams may need no response, but a certain cause shows that they do not arrive. */
  #concluded(connection: AssessedConnection): AssessedConnection {
    const finding = this.#findings.get(keyOf(connection))
    if (isProblem(connection) || !finding?.isCertain) return connection
    const failed = { ...connection, outcome: 'no-response', text: 'the datagrams are not delivered' } as const
    this.#findings.set(keyOf(failed), finding)
    return failed
  }

  #overviewOf(captured: GroupedConnections): Overview {
    const grouped = withWorstReplaced(captured, (worst) => this.#concluded(worst))
    return overviewOf(grouped, {
      names: this.#names,
      detailsOf: (connection) => this.#detailsOf(connection),
      causeOf: (connection) => (this.#findings.get(keyOf(connection))?.cause.length ? this.#adviceFor(connection) : []),
    })
  }

  #detailsOf(connection: AssessedConnection): Remedy[] {
    const advice = this.#adviceFor(connection)
    if (isWait(connection) && advice.length === 0) return []
    const { lastSeen } = connection
    const asCaptured = lastSeen?.run.filter !== 'one-way' && lastSeen && lossPlace(lastSeen)
    const place = this.#findings.get(keyOf(connection))?.place ?? asCaptured
    const question =
      isFailure(connection) &&
      advice.length === 0 &&
      step('Find the rule or route that stops the packets.', whyCommandFor(connection))
    return [evidenceSentence(connection), place, ...advice, question].flatMap((line) => line || [])
  }

  #adviceFor(connection: AssessedConnection): Remedy[] {
    const finding = this.#findings.get(keyOf(connection))
    if (finding === undefined) return this.#pathTest(connection)
    const own = finding.cause.length === 0 ? this.#failures.get(finding.pod ?? '') : undefined
    if (own === undefined || own.id === connection.id) return [...finding.cause, ...finding.next]
    const title = connectionTitle({ ...own, client: { ...own.client, port: null } }, this.#names)
    return [`The pod's own requests fail, so look at that row first: ${title}: ${OUTCOME_WORDS[own.outcome]}`]
  }

  /** The retransmissions of a connection that works do not show where its packets are lost. */
  #pathTest(connection: AssessedConnection): Remedy[] {
    const { outcome, client, server, endpoint } = connection
    if (outcome !== 'slowed-by-loss' || placedPacket(connection) !== undefined) return []
    const [from, to] = [client, endpoint ?? server].map(({ host }) => this.#network?.nodeWith(host))
    if (from === undefined || to === undefined || from === to) return []
    return [step('Test the path between the nodes.', sh`flannelette ping ${to}`, from)]
  }
}

/** Never rejects. */
async function findingFor(connection: AssessedConnection, network: ReadableNetwork): Promise<Finding> {
  const unplaced = { packet: placedPacket(connection)!.number, place: null, cause: [], next: [] }
  const place = await findPlace(connection, network)
  if (place === null) return unplaced
  const finding = { ...unplaced, place: placeSentence(place, connection), next: [nextStep(place, connection)] }
  const firstNode = network.nodes.find(({ subnets }) => isWithin(subnets, connection.client.host)) ?? place.node
  try {
    const cause = await findCause(network.why, connection, place, firstNode)
    if (cause !== null) {
      const isExplained = cause.isCertain || place.kind === 'node'
      return { ...finding, cause: causeLines(cause), isCertain: cause.isCertain, next: isExplained ? [] : finding.next }
    }
    const pod = place.kind === 'pod' ? place.packet.destination.host : undefined
    return isProblem(connection) ? { ...finding, pod } : unplaced
  } catch (error) {
    // Within a node or a pod, the next step presumes that its rules were read.
    const next = place.kind === 'peer' || place.kind === 'outside' ? finding.next : []
    const unread = `Rules and routes were not read: ${inOneLine(error)}`
    return isProblem(connection) ? { ...finding, next: [unread, ...next] } : unplaced
  }
}

/** Datagrams without a response are asked about too, because a certain drop shows that they do not arrive. */
function mayHaveCause(connection: AssessedConnection): boolean {
  return placedPacket(connection) !== undefined && (isProblem(connection) || connection.protocol === 'udp')
}

/** Similar connections to one endpoint share a finding if their packets end at the same place. */
function keyOf(connection: AssessedConnection): string {
  const { node, device, direction } = placedPacket(connection) ?? {}
  return `${similarityKey(connection)} ${connection.endpoint?.host} ${node} ${device} ${direction}`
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
