// Runs `flannelette trace --connections`: prints each connection when its verdict is known or changes, and then the table.
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT, inOneLine } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { daemonsToTrace } from '../../lab/traced-daemons.ts'
import { ConnectionList } from '../../tools/connections/connection-list.ts'
import { ConnectionTable, MAX_OPEN_CONNECTIONS } from '../../tools/connections/connection-table.ts'
import {
  type AssessedConnection,
  type ConnectionOutcome,
  isProblem,
  worstFirst,
} from '../../tools/connections/verdict.ts'
import { interruption } from '../interruption.ts'
import { ConnectionReport } from './connection-report.ts'
import { captureConnections, readConnections } from './connection-sources.ts'
import { inform, isOfThisMachine, type TraceFlags } from './trace-input.ts'
import { dataLine, printOut } from './trace-outputs.ts'
import { networkToTrace } from './traced-network.ts'

const UPDATE_MS = 250
/** A younger connection is printed only with a problem, because a stall takes TCP a second to show. */
const MIN_AGE_MS = { 'in-order': 1000, 'not-known': 3000 }

/** Resolves with the exit code. @throws FlanneletteError */
export async function runConnections(expression: string, flags: TraceFlags): Promise<number> {
  const interrupted = interruption()
  const stop = new AbortController()
  interrupted.addEventListener('abort', () => stop.abort())
  const updates = new ConnectionUpdates()
  const network = isOfThisMachine(flags) ? await networkToTrace(flags) : null
  const source =
    network !== null && (await usesTcpdump(flags))
      ? await captureConnections(network, expression, updates.table, stop.signal)
      : await readConnections(expression, flags, updates.table, stop.signal)
  const isLive = flags.read === undefined
  if (isLive) inform(`tracing the connections of ${source.nodes.join(', ')}; Ctrl-C ends it`)
  if (flags.for !== undefined) setTimeout(() => stop.abort(), flags.for).unref()

  const report = new ConnectionReport(network, source.nodes, source.names)
  const terminal = terminalOf(process.stdout)
  const form = flags.output === 'line' ? 'text' : flags.output
  let left = flags.count ?? Infinity
  const print = async (all: readonly AssessedConnection[]) => {
    const connections = all.slice(0, left)
    left -= connections.length
    if (left === 0) stop.abort()
    await report.prepare(connections)
    for (const connection of connections) {
      await printOut(
        form === 'text' ? report.text(connection, terminal) : dataLine(form, report.data(connection)),
        interrupted,
      )
    }
  }

  let hasEnded = false
  // A failure is thrown after the table.
  void Promise.allSettled([source.ended]).then(() => {
    hasEnded = true
  })
  while (!hasEnded) {
    await print(updates.takeChanged())
    await pause(UPDATE_MS)
  }
  const wasStopped = stop.signal.aborted
  await print(updates.takeFinal(form !== 'text'))
  if (updates.skipped > 0)
    inform(`${pluralize(updates.skipped, 'connection')} only counted, because the output was too slow`)
  if (updates.list.counts.size === 0) inform('no connection of a pod was seen')
  else if (form === 'text') await printOut(`\n${report.table(updates.list, terminal)}`, interrupted)
  await source.ended
  if (!isLive || interrupted.aborted || left === 0) return EXIT.ok
  if (!wasStopped) return EXIT.unreachable
  return flags.count === undefined ? EXIT.ok : EXIT.timeout
}

/** Only a daemon can take a sample. @throws MissingProgramError if neither tcpdump nor a daemon sees the packets */
async function usesTcpdump(flags: TraceFlags): Promise<boolean> {
  if (flags.sample !== undefined) return false
  if (isInstalled('tcpdump')) return true
  const missing = new MissingProgramError('tcpdump')
  await daemonsToTrace(flags).catch(() => Promise.reject(missing))
  inform(`only packets in the tunnel are seen, because ${inOneLine(missing)}`)
  return false
}

/** Knows which verdicts of a table are not printed yet. */
class ConnectionUpdates {
  readonly table = new ConnectionTable((connection) => this.#onFinal(connection))
  /** Is complete after `takeFinal`. */
  readonly list = new ConnectionList()
  skipped = 0
  readonly #printed = new Map<number, ConnectionOutcome>()
  readonly #retired: AssessedConnection[] = []

  takeChanged(): AssessedConnection[] {
    const changed = this.#present().filter((connection) => this.#isNew(connection) && this.#isDue(connection))
    for (const { id, outcome } of changed) this.#printed.set(id, outcome)
    return [...this.#retired.splice(0), ...changed].sort(worstFirst)
  }

  /** `repeatsAll`: a connection that was printed comes again, with its final figures. */
  takeFinal(repeatsAll: boolean): AssessedConnection[] {
    const present = this.#present()
    for (const connection of present) this.list.add(connection)
    return [...this.#retired, ...present.filter((connection) => repeatsAll || this.#isNew(connection))].sort(worstFirst)
  }

  #present(): AssessedConnection[] {
    return this.table.verdicts().filter(({ protocol }) => protocol !== 'arp')
  }

  #isNew({ id, outcome }: AssessedConnection): boolean {
    return this.#printed.get(id) !== outcome
  }

  #isDue(connection: AssessedConnection): boolean {
    if (isProblem(connection)) return true
    const ageMs = (this.table.context.timeMs ?? 0) - (connection.startMs ?? 0)
    if (connection.outcome === 'in-order') return ageMs >= MIN_AGE_MS['in-order']
    return ageMs >= MIN_AGE_MS['not-known'] && !this.#printed.has(connection.id)
  }

  #onFinal(connection: AssessedConnection): void {
    this.list.add(connection)
    const isNew = connection.protocol !== 'arp' && this.#isNew(connection)
    this.#printed.delete(connection.id)
    if (!isNew) return
    if (this.#retired.length < MAX_OPEN_CONNECTIONS) this.#retired.push(connection)
    else this.skipped++
  }
}
