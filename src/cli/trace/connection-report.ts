// What `trace` says about connections beyond their verdicts: names, the side on which packets vanish, and what `why` finds.
import { inOneLine } from '../../base/errors.ts'
import type { Terminal } from '../../base/terminal.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { ConnectionList } from '../../tools/connections/connection-list.ts'
import {
  connectionData,
  connectionsTable,
  connectionText,
  evidenceSentence,
  lossPlace,
  similarityKey,
  withoutSimilar,
} from '../../tools/connections/connection-text.ts'
import { RecentMap } from '../../tools/connections/recent-map.ts'
import { type AssessedConnection, isProblem, OUTCOME_SIGNS } from '../../tools/connections/verdict.ts'
import { whyCommandFor, whyFlagsFor } from '../../tools/connections/why-question.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import type { TracedNetwork } from './traced-network.ts'

/** A question reads the host with a dozen programs. So many are asked in a period, for which their results also hold. */
const MAX_QUESTIONS = 5
const PERIOD_MS = 10_000
const MAX_KEPT_CAUSES = 1000

export class ConnectionReport {
  readonly #network: TracedNetwork | null
  readonly #tracedNodes: readonly string[]
  readonly #names: Map<string, string>
  /** Lines of `why`, by the key of similar connections. */
  readonly #causes = new RecentMap<string, readonly string[]>(MAX_KEPT_CAUSES)
  readonly #askedInPeriod = new Set<string>()
  readonly #namelessPods = new Set<string>()
  #periodEndMs = 0

  /** `network` is `null` for files and for the sockets of other machines. */
  constructor(network: TracedNetwork | null, tracedNodes: readonly string[], names: AddressNames) {
    this.#network = network
    this.#tracedNodes = tracedNodes
    this.#names = new Map(names)
  }

  /** Reads from the nodes what the text and the data of these connections need. */
  async prepare(connections: readonly AssessedConnection[]): Promise<void> {
    if (this.#network === null) return
    const addresses = new Set(
      connections.flatMap(({ client, server, endpoint }) => [client.host, (endpoint ?? server).host]),
    )
    const nameless = [...addresses].filter(
      (address) => !this.#names.has(address) && this.#nodeOf(address) !== undefined,
    )
    if (this.#namelessPods.size < MAX_KEPT_CAUSES && nameless.some((address) => !this.#namelessPods.has(address))) {
      for (const address of nameless) this.#namelessPods.add(address)
      for (const [address, name] of await this.#network.readNames()) this.#names.set(address, name)
    }
    if (performance.now() > this.#periodEndMs) this.#askedInPeriod.clear()
    for (const connection of connections.filter(hasFailed)) {
      const key = similarityKey(connection)
      if (this.#askedInPeriod.has(key) || this.#askedInPeriod.size === MAX_QUESTIONS) continue
      this.#askedInPeriod.add(key)
      this.#causes.set(key, await askWhy(this.#network, connection, this.#isServerTraced(connection)))
      this.#periodEndMs = performance.now() + PERIOD_MS
    }
  }

  text(connection: AssessedConnection, terminal: Terminal): string {
    const cause = hasFailed(connection)
      ? (this.#causeOf(connection) ?? [`To find the rule or route: ${whyCommandFor(connection)}`])
      : []
    const details = [evidenceSentence(connection), this.#placeOf(connection), connection.hint, ...cause].flatMap(
      (line) => line || [],
    )
    return connectionText(connection, details, this.#names, terminal)
  }

  data(connection: AssessedConnection) {
    return {
      version: 1,
      type: 'connection',
      ...connectionData(connection, this.#names),
      why: this.#causeOf(connection) ?? null,
    }
  }

  table(list: ConnectionList, terminal: Terminal): string {
    return connectionsTable(list, this.#names, terminal)
  }

  /** Returns the details of the worst problems, and then the table. */
  async summary(list: ConnectionList, terminal: Terminal): Promise<string> {
    const all = withoutSimilar(list.sorted())
    await this.prepare(all)
    const worst = all
      .filter((connection) => isProblem(connection) || connection.hint !== undefined)
      .slice(0, MAX_QUESTIONS)
    const parts = [...worst.map((connection) => this.text(connection, terminal)), this.table(list, terminal)]
    return all.length === 0 ? '' : `\n${parts.join('\n')}`
  }

  #causeOf(connection: AssessedConnection): readonly string[] | undefined {
    return this.#causes.get(similarityKey(connection))
  }

  #nodeOf(address: string): string | undefined {
    return this.#network?.nodes.find(({ subnets }) => subnets.some((subnet) => covers(subnet, address)))?.name
  }

  #isServerTraced({ server, endpoint }: AssessedConnection): boolean {
    const node = this.#nodeOf((endpoint ?? server).host)
    return node !== undefined && this.#tracedNodes.includes(node)
  }

  #placeOf({ lastSeen }: AssessedConnection): string | null {
    if (lastSeen === undefined) return null
    const { destination, run, nextNode } = lastSeen
    // A packet that leaves the pod network is masqueraded, and then no longer captured.
    const isForPod = this.#network?.podNetworks.some((network) => covers(network, destination.host)) ?? true
    if (!isForPod || run.filter === 'one-way') return null
    const receiver = this.#tracedNodes.find((node) => node === this.#nodeOf(destination.host))
    return lossPlace(lastSeen, nextNode ?? receiver)
  }
}

function hasFailed({ outcome }: AssessedConnection): boolean {
  return OUTCOME_SIGNS[outcome] === 'bad'
}

async function askWhy(
  network: TracedNetwork,
  connection: AssessedConnection,
  isServerTraced: boolean,
): Promise<string[]> {
  const ask = () => network.why(connection.client.host, connection.server.host, whyFlagsFor(connection))
  try {
    // Ctrl-C also ends the programs of a question that is under way.
    const answer = await ask().catch(ask)
    if (answer.verdict === 'yes') return ['No rule or route stops a new connection now.']
    if (answer.obstacle === null && isServerTraced && connection.fault === 'refused')
      return ['No rule of this node rejects it. Check the ports of the server in its pod: ss -lntu']
    if (answer.obstacle === null)
      return [`No rule or route of this node stops it. Run on the other node: ${whyCommandFor(connection)}`]
    const { where, text, notes = [], remedy } = answer.obstacle
    const heading = `${answer.verdict === 'no' ? 'Cause' : 'Possible cause'} on ${where}`
    return [`${heading}: ${text}`, ...notes, ...(remedy ? [`→ ${remedy}`] : [])]
  } catch (error) {
    return [`Rules and routes were not read: ${inOneLine(error)}`]
  }
}
