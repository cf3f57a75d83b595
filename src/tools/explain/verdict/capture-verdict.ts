// Gives a whole capture one verdict: the symptom that says most about the cause, or what the capture shows to work.
import { markColumn, type Terminal } from '../../../base/terminal.ts'
import { pluralize } from '../../../base/text.ts'
import { paragraph } from '../../../base/wrap.ts'
import type { Explanation } from '../explanation.ts'
import { checksumSymptoms, icmpErrorSymptoms, oneWayTunnel, retransmissionSymptoms } from './packet-symptoms.ts'
import { isAnswered, requestSymptoms } from './requests.ts'
import { fromTo, SYMPTOM_KINDS, type Symptom } from './symptom.ts'
import { type Exchange, RunTraffic } from './traffic.ts'

/** `verdict` in `-o json`; docs/explain.md lists the fields. */
export interface CaptureVerdict extends Omit<Symptom, 'kind' | 'packet'> {
  readonly kind: Symptom['kind'] | 'answered' | 'inconclusive'
  readonly packet: number | null
}

/** Bounds the memory for a capture of any size. A request, a flow and an unacknowledged segment are one record each. */
const MAX_RECORDS = 100_000

export class CaptureAnalysis {
  readonly #runs = new Map<number, RunTraffic>()
  #badPacket: Symptom | null = null
  #packets = 0
  #isFull = false
  #isText = false
  #isFile = false

  /** Takes every packet of the input. Only those that the operator has selected can have a symptom. */
  add({ number, observation, problems, headers, printed, captured }: Explanation, isSelected: boolean): void {
    if (this.#isFull) return
    this.#packets++
    this.#isText = printed !== undefined
    this.#isFile = captured !== null
    // Whether a checksum is a fault depends on the rest of the capture.
    const checksums = headers.flatMap(({ fields }) =>
      fields.filter(({ name, problem }) => name === 'checksum' && problem),
    )
    if (isSelected && !this.#isText && problems.length > checksums.length) {
      this.#badPacket ??= { kind: 'bad-packet', certain: true, text: problems.join('; '), hints: [], packet: number }
    }
    if (observation === null) return
    const traffic = this.#runs.get(observation.run.number) ?? new RunTraffic(observation)
    this.#runs.set(observation.run.number, traffic)
    traffic.add(observation, isSelected)
    this.#isFull = traffic.size >= MAX_RECORDS
  }

  /** Returns `null` for the pasted bytes of a single packet, which are no capture. */
  verdict(): CaptureVerdict | null {
    if (this.#packets < 2 && !this.#isText && !this.#isFile) return null
    const runs = [...this.#runs.values()]
    const losses = runs.flatMap((run) => [...requestSymptoms(run, runs), ...retransmissionSymptoms(run)])
    const symptoms = [
      ...losses,
      ...runs.flatMap((run) => [...checksumSymptoms(run, this.#isText, losses.length > 0), ...icmpErrorSymptoms(run)]),
      ...(this.#badPacket === null ? [] : [this.#badPacket]),
    ].sort(byImportance)
    const verdict = symptoms[0] ?? withoutSymptom(runs)
    const hints = [...verdict.hints]
    const others = losses.filter(({ text }) => text !== verdict.text).sort(byImportance)
    if (others.length > 0) {
      const more = others.length > 1 ? `, and ${pluralize(others.length - 1, 'more symptom')}` : ''
      hints.push(`Also: ${others[0]!.text} (packet ${others[0]!.packet})${more}.`)
    }
    if (this.#isFull) hints.push(`This covers only the first ${this.#packets} packets; capture fewer flows.`)
    return { ...verdict, hints }
  }
}

function byImportance(a: Symptom, b: Symptom): number {
  return Number(b.certain) - Number(a.certain) || SYMPTOM_KINDS.indexOf(a.kind) - SYMPTOM_KINDS.indexOf(b.kind)
}

function withoutSymptom(runs: readonly RunTraffic[]): CaptureVerdict {
  const exchanges = runs.flatMap((run) => run.exchanges).filter(({ kind }) => kind !== 'arp')
  const answered = exchanges.filter(({ response }) => response !== null)
  const hasData = runs.some((run) => [...run.streams.values()].some((stream) => stream.largestAcknowledgedBytes > 0))
  const facts: string[] = []
  if (answered.length > 0) facts.push(`${pluralize(answered.length, 'request')} got a response`)
  if (hasData) facts.push('TCP data is acknowledged')
  const working = facts.join(', and ')

  const doubt = openQuestion(runs, exchanges)
  if (doubt === null && working !== '') {
    const open = exchanges.filter((exchange) => !isAnswered(exchange)).length
    const hints = open === 0 ? [] : [`The capture ends too early for ${pluralize(open, 'more request')}.`]
    return { kind: 'answered', certain: true, text: `no fault at the capture point: ${working}`, hints, packet: null }
  }
  const hints = ['Capture both directions for five seconds or more, while you repeat what fails.']
  if (working !== '') hints.unshift(`Apart from that, ${working}.`)
  const text = doubt ?? 'the capture shows no ping, DNS request or TCP exchange to follow'
  return { kind: 'inconclusive', certain: false, text, hints, packet: null }
}

/** Returns what the capture leaves undecided, so that other traffic does not make it look healthy. */
function openQuestion(runs: readonly RunTraffic[], exchanges: readonly Exchange[]): string | null {
  const workingPaths = new Set(exchanges.filter(isAnswered).map(({ request }) => fromTo(request.last)))
  const request = exchanges.find(({ request }) => !workingPaths.has(fromTo(request.last)))?.request.last
  const tunnelled = oneWayTunnel(runs)
  if ((request ?? tunnelled)?.run.filter === 'one-way') {
    return 'the filter of tcpdump hides responses, so the capture cannot show whether they arrive'
  }
  if (runs.some((run) => run.hidesOneDirection())) {
    return 'the capture holds only one direction, although TCP shows that the other one works'
  }
  if (request !== undefined)
    return `no response to a request ${fromTo(request)}, but the capture may end too early for it`
  if (tunnelled !== undefined) {
    return `tunnel packets go ${fromTo(tunnelled.tunnel ?? tunnelled)}, and the capture has none in the other direction`
  }
  const halfOpen = unfinishedHandshake(exchanges)
  if (halfOpen !== undefined) {
    return `the capture is too short or too narrow to tell: a SYN ${fromTo(halfOpen.request.last)} gets a SYN-ACK, but no ACK shows that the client received it`
  }
  const segments = runs.flatMap((run) => [...run.streams.values()].flatMap(({ pending }) => [...pending.values()]))
  const repeated = segments.find(({ sent, isAcknowledged }) => sent.count > 1 && !isAcknowledged)
  if (repeated === undefined) return null
  return `the capture ends while a TCP segment of ${repeated.bytes} bytes ${fromTo(repeated.sent.last)} is retransmitted`
}

/** Returns a TCP handshake that stops after its SYN-ACK, on a path where none is completed. */
function unfinishedHandshake(exchanges: readonly Exchange[]): Exchange | undefined {
  const pathOf = ({ request }: Exchange): string => fromTo(request.last)
  const completed = new Set(exchanges.filter(({ isEstablished }) => isEstablished).map(pathOf))
  return exchanges.find((exchange) => exchange.kind === 'syn' && !completed.has(pathOf(exchange)))
}

/** Returns the verdict with the number of its packet, and then the hints. */
export function verdictSentences({ text, packet, hints }: CaptureVerdict): [string, ...string[]] {
  return [`Verdict: ${text}${packet === null ? '' : ` (packet ${packet})`}.`, ...hints]
}

export function captureVerdictText(verdict: CaptureVerdict, terminal: Terminal): string {
  const sign = verdict.kind === 'answered' ? 'good' : 'bad'
  return paragraph(verdictSentences(verdict), terminal, `${markColumn(verdict.certain ? sign : '?', terminal)} `)
}
