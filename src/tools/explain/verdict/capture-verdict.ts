// Gives a whole capture one verdict: the symptom that says most about the cause, or what the capture shows to work.

import { formatAddress } from '../../../../dataplane/index.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { markColumn, type Terminal } from '../../../base/terminal.ts'
import { pluralize } from '../../../base/text.ts'
import { paragraph } from '../../../base/wrap.ts'
import type { CapturedPacket } from '../../capture/capture-format.ts'
import { type TunnelBatch, tunnelBatch } from '../../capture/values/usual-layout.ts'
import { RESPONSE_WAIT_MS } from '../../connections/capture-context.ts'
import { ConnectionList } from '../../connections/connection-list.ts'
import { ConnectionTable } from '../../connections/connection-table.ts'
import { similarityKey, withoutSimilar } from '../../connections/connection-text.ts'
import { fromTo, type Observation } from '../../connections/observation.ts'
import { observeFrame } from '../../connections/observe-frame.ts'
import { ConnectionOverview } from '../../connections/overview.ts'
import {
  type AssessedConnection,
  type ConnectionOutcome,
  isHealthy,
  isProblem,
  isUndecided,
  isWait,
  OUTCOME_SIGNS,
  worstFirst,
} from '../../connections/verdict.ts'
import { whyCommandFor } from '../../connections/why-question.ts'
import type { AddressNames } from '../../trace/packet-trace.ts'
import type { Explanation } from '../explanation.ts'
import { PacketSymptoms } from './packet-symptoms.ts'
import { pathHints, possibleCauses, SYMPTOM_KINDS, type Symptom } from './symptom.ts'

/** `verdict` in `-o json`; docs/formats.md lists the fields. */
export interface CaptureVerdict extends Omit<Symptom, 'kind' | 'packet'> {
  readonly kind: Symptom['kind'] | 'answered' | 'inconclusive'
  readonly packet: number | null
  /** Present with `answered`, if a connection fails or waits although its packets arrive. */
  readonly worstConnection?: {
    readonly outcome: ConnectionOutcome
    readonly text: string
    readonly hint: string | null
  }
}

interface Run {
  readonly number: number
  readonly table: ConnectionTable
  readonly packets: PacketSymptoms
}

const MAY_BE_HEALTHY =
  'A healthy network can look the same if the capture ends too early, holds only one direction, or shows a traceroute.'

export class CaptureAnalysis {
  /** Is complete after `verdict`. */
  readonly connections = new ConnectionList()
  /** Is complete after `verdict`. */
  readonly overview = new ConnectionOverview()
  readonly #runs = new Map<number, Run>()
  #names: CapturedPacket['names']
  #unansweredArp: AssessedConnection | null = null
  #responses = 0
  #hasAcknowledgedData = false
  #badPacket: Symptom | null = null
  #packets = 0
  #isText = false
  #isFile = false

  /** Takes every packet of the input. Only those that the operator has selected can have a symptom. */
  add(explanation: Explanation, isSelected: boolean): void {
    const { number, observation, problems, printed, captured } = explanation
    this.#packets++
    this.#isText = printed !== undefined
    this.#isFile = captured !== null
    this.#names = captured?.names
    if (isSelected && !this.#isText && this.#badPacket === null && isBadPacket(explanation)) {
      this.#badPacket = { kind: 'bad-packet', certain: true, text: problems.join('; '), hints: [], packet: number }
    }
    if (observation === null) return
    const { table, packets } = this.#run(observation.run.number)
    const { timeMs } = observation
    if (captured?.followsGap && timeMs !== null)
      table.context.addGap((table.context.timeMs ?? 0) - RESPONSE_WAIT_MS, timeMs)
    if (isSelected) packets.add(observation)
    table.add(observation, isSelected)
    const batch = explanation.usual && tunnelBatch(explanation.frame, explanation.usual)
    if (batch) addBatch(table, batch, observation, isSelected)
  }

  /** The names that the capture file gives to addresses. */
  get names(): AddressNames {
    return new Map([...(this.#names ?? [])].map(([address, name]) => [formatAddress(address), name]))
  }

  /** Ends the analysis. Returns `null` for the pasted bytes of a single packet, which are no capture. */
  verdict(): CaptureVerdict | null {
    if (this.#packets < 2 && !this.#isText && !this.#isFile) return null
    const runs = [...this.#runs.values()]
    for (const { table } of runs) for (const connection of table.verdicts()) this.#addConnection(connection)
    // A healthy network also refuses datagrams, such as those of traceroute.
    const connections = this.connections
      .sorted()
      .filter(({ protocol, fault }) => protocol !== 'udp' || fault === 'large-packets-lost')
    // A host sees the ARP requests of its whole link, but only the replies to its own.
    if (this.#responses === 0 && this.#unansweredArp !== null) connections.push(this.#unansweredArp)
    const faulty = withoutSimilar(connections.filter(({ fault }) => fault !== undefined))
    const losses = faulty.flatMap((connection) => symptomOf(connection, runs) ?? [])
    const symptoms = [
      ...losses,
      ...runs.flatMap(({ packets }) => packets.symptoms(this.#isText, losses.length > 0)),
      ...(this.#badPacket === null ? [] : [this.#badPacket]),
    ].sort(byImportance)
    const verdict = symptoms[0] ?? this.#withoutSymptom(connections, runs)
    const hints = [...verdict.hints]
    const others = losses.filter(({ text }) => text !== verdict.text).sort(byImportance)
    if (others.length > 0) {
      const more = others.length > 1 ? `, and ${pluralize(others.length - 1, 'more symptom')}` : ''
      hints.push(`Also: ${others[0]!.text} (packet ${others[0]!.packet})${more}.`)
    }
    // A browser opens a spare connection, and leaves it unused.
    const served = new Set(connections.filter((one) => isHealthy(one) && one.data?.sentBytes).map(pathOf))
    const used = connections.filter((one) => one.data?.sentBytes !== 0 || !served.has(pathOf(one)))
    const [atEnd] = used.filter(concernsProgram).sort(worstFirst)
    if (atEnd === undefined) return { ...verdict, hints }
    if (verdict.kind === 'answered') {
      const { client, server, outcome } = atEnd
      const text = `${fromTo({ source: client, destination: server })}, ${atEnd.text}`
      return { ...verdict, hints, worstConnection: { outcome, text, hint: possibleCauses(atEnd) } }
    }
    if (!isWait(atEnd)) hints.push(`Apart from the network, ${atEnd.text}. ${possibleCauses(atEnd) ?? ''}`.trim())
    return { ...verdict, hints }
  }

  #run(number: number): Run {
    const known = this.#runs.get(number)
    if (known !== undefined) return known
    const run = {
      number,
      table: new ConnectionTable((connection) => this.#addConnection(connection)),
      packets: new PacketSymptoms(),
    }
    run.table.context.onArrival = (sent) => run.packets.noteArrival(sent)
    this.#runs.set(number, run)
    return run
  }

  #addConnection(connection: AssessedConnection): void {
    const { protocol, client, server, responses, data, fault } = connection
    this.connections.add(connection)
    this.overview.addFinal(connection)
    if (protocol !== 'arp') this.#responses += responses
    else if (fault === 'unanswered' && responses === 0 && client.host !== server.host)
      this.#unansweredArp ??= connection
    if (data?.isAcknowledged) this.#hasAcknowledgedData = true
  }

  #withoutSymptom(connections: readonly AssessedConnection[], runs: readonly Run[]): CaptureVerdict {
    const facts: string[] = []
    if (this.#responses > 0) facts.push(`${pluralize(this.#responses, 'request')} got a response`)
    if (this.#hasAcknowledgedData) facts.push('TCP data is acknowledged')
    const working = facts.join(', and ')

    const doubt = openQuestion(connections) ?? oneWayTunnel(runs)
    if (doubt === null && working !== '') {
      const open = connections.filter(({ isPending }) => isPending).length
      const hints = open === 0 ? [] : [`The capture ends too early for ${pluralize(open, 'more request')}.`]
      return { kind: 'answered', certain: true, text: `no fault at the capture point: ${working}`, hints, packet: null }
    }
    const hints = ['Capture both directions for five seconds or more, while you repeat what fails.']
    if (working !== '') hints.unshift(`Apart from that, ${working}.`)
    const text = doubt ?? 'the capture shows no ping, DNS request or TCP exchange to follow'
    return { kind: 'inconclusive', certain: false, text, hints, packet: null }
  }
}

function addBatch(table: ConnectionTable, batch: TunnelBatch, first: Observation, isSelected: boolean): void {
  for (const layout of batch.later) {
    const packet = observeFrame(layout, first, first.number)!
    packet.tunnel = first.tunnel
    table.add(packet, isSelected)
  }
  // Only `tcpdump -i any` knows a direction, and it shows the hidden packets on the next device.
  if (!batch.isWhole && first.direction === null && first.timeMs !== null)
    table.context.addGap(first.timeMs, first.timeMs)
}

/** Leaves checksums out: whether they are a fault depends on the rest of the capture. */
function isBadPacket(explanation: Explanation): boolean {
  if (explanation.problems.length === 0) return false
  const checksums = explanation.headers.flatMap(({ fields }) =>
    fields.filter(({ name, problem }) => name === 'checksum' && problem),
  )
  return explanation.problems.length > checksums.length
}

/** Returns whether something is wrong or slow at an end of the connection, while its packets arrive. */
function concernsProgram(connection: AssessedConnection): boolean {
  return connection.fault === undefined && (isWait(connection) || isProblem(connection))
}

function byImportance(a: Symptom, b: Symptom): number {
  return Number(b.certain) - Number(a.certain) || SYMPTOM_KINDS.indexOf(a.kind) - SYMPTOM_KINDS.indexOf(b.kind)
}

/** @param runs all runs of the input, of which another may hold a response that the connection's run lacks */
function symptomOf(connection: AssessedConnection, runs: readonly Run[]): Symptom | null {
  const { fault, outcome, text, evidence, lastSeen } = connection
  if (fault === undefined || evidence === undefined) return null
  const certain = !isUndecided(connection)
  const hints: Remedy[] = [certain ? possibleCauses(connection)! : MAY_BE_HEALTHY]
  const symptom = { kind: fault, certain, text, hints, packet: evidence.number }
  if (lastSeen === undefined || fault === 'large-packets-lost' || outcome === 'slowed-by-loss') return symptom
  const other = fault === 'unanswered' ? runs.find(({ table }) => table.hasResponseTo(evidence)) : undefined
  if (other === undefined) return { ...symptom, hints: [...hints, ...pathHints(lastSeen, whyCommandFor(connection))] }
  const between = `Capture ${other.number} has the response that capture ${evidence.run.number} lacks, so it is lost on its way back.`
  return { ...symptom, kind: 'response-lost', hints: [...hints, between] }
}

function pathOf(connection: AssessedConnection): string {
  return similarityKey({ ...connection, outcome: 'ok' })
}

/** Returns what the capture leaves undecided, so that other traffic does not make it look healthy. */
function openQuestion(connections: readonly AssessedConnection[]): string | null {
  const workingPaths = new Set(
    connections.filter(({ responses, isPending }) => responses > 0 && !isPending).map(pathOf),
  )
  const undecided = connections.filter(({ isPending }) => isPending)
  return (
    undecided.find((connection) => connection.data?.sentBytes || !workingPaths.has(pathOf(connection)))?.text ?? null
  )
}

function oneWayTunnel(runs: readonly Run[]): string | null {
  for (const { packets, table } of runs) {
    const packet = [...packets.tunnelled.values()].find(
      (first) => !runs.some((run) => run.table.context.hasReverseOf(first)),
    )
    if (packet === undefined) continue
    const oneWay = `tunnel packets go ${fromTo(packet.tunnel ?? packet)}, and the capture has none in the other direction`
    return table.context.blindnessTo(packet) ?? oneWay
  }
  return null
}

/** Returns the verdict with the number of its packet, and then the hints. */
export function verdictSentences({ text, packet, hints, worstConnection }: CaptureVerdict): [string, ...Remedy[]] {
  if (worstConnection !== undefined) {
    const { hint } = worstConnection
    return [`Verdict: ${worstConnection.text}.`, ...hints, ...(hint === null ? [] : [hint])]
  }
  return [`Verdict: ${text}${packet === null ? '' : ` (packet ${packet})`}.`, ...hints]
}

export function captureVerdictText(verdict: CaptureVerdict, terminal: Terminal): string {
  const sign = verdict.kind === 'answered' ? OUTCOME_SIGNS[verdict.worstConnection?.outcome ?? 'ok'] : 'bad'
  return paragraph(verdictSentences(verdict), terminal, `${markColumn(verdict.certain ? sign : '?', terminal)} `)
}
