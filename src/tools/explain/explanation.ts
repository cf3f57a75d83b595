// All that `explain` knows about one packet, and its forms: a line, text, a section of a page, and data.
import { hexOf } from '../../../dataplane/index.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { mark, markColumn, paint, shownLine, type Terminal } from '../../base/terminal.ts'
import { pluralize, sanitize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { linkStart, NS_PER_SECOND, recordedFields } from '../capture/capture-format.ts'
import { dissectedLayout, dissectFrame } from '../capture/dissect/dissect.ts'
import { fieldWriter, type Header } from '../capture/dissect/frame.ts'
import { frameSummary, headerTitle } from '../capture/dissect/header-text.ts'
import type { FrameLayout } from '../capture/values/layout.ts'
import { usualLayout } from '../capture/values/usual-layout.ts'
import { usualSummary } from '../capture/values/value-names.ts'
import type { Observation } from '../connections/observation.ts'
import { observeFrame, sightingOf } from '../connections/observe-frame.ts'
import type { Block, Section } from '../trace/html/page.ts'
import { annotatedHexdump } from '../trace/view/hexdump.ts'
import { type ExplainedStep, stepLabel, stepLine } from '../trace/view/step-text.ts'
import { hintsFor, hintsForText } from './hints.ts'
import type { InputPacket } from './input.ts'
import { type Prediction, predict } from './prediction.ts'
import type { PrintedPacket } from './tcpdump/read-text.ts'

export interface Explanation extends InputPacket {
  readonly headers: readonly Header[]
  /** Present for a usual frame, whose `headers` and `hints` cost a dissection when they are first read. */
  readonly usual?: FrameLayout
  readonly summary: string
  readonly problems: readonly string[]
  readonly hints: readonly string[]
  readonly prediction: Prediction | null
  /** `null` for a frame that holds neither IP nor ARP. */
  readonly observation: Observation | null
}

const NO_PROBLEM = 'no problem found in this packet'
const UNDERLAY_STEPS = ['encap', 'send', 'receive']
const REBUILT =
  'The trace rebuilt the outer headers: their MACs, TTL, IP ID, DF, flow label and checksums are placeholders.'
const MAX_COMMENT_LENGTH = 400

/** Accepts any bytes. Without `engines` there is no prediction. */
export function explainPacket(packet: InputPacket, engines: readonly EngineState[]): Explanation {
  if (packet.printed !== undefined) return explainPrinted(packet, packet.printed)
  if (hasUnknownFormat(packet)) return undecoded(packet, engines)
  const usual = usualLayout(packet.frame)
  if (usual !== null) return new UsualExplanation(packet, usual, engines)
  const headers = dissectFrame(packet.frame)
  const problems = headers.flatMap((header) =>
    header.fields
      .filter(({ problem }) => problem)
      .map(({ name, problem }) => `${headerTitle(header)} ${name}: ${problem}`),
  )
  return {
    ...packet,
    headers,
    summary: frameSummary(headers),
    problems: withProblemsOfInput(problems, packet),
    hints: allHints(packet, headers),
    prediction: engines.length === 0 ? null : predict(packet.frame, headers, engines),
    observation: observe(packet, dissectedLayout(packet.frame, headers)),
  }
}

/** Makes text only when it is read. */
class UsualExplanation implements Explanation {
  readonly number: number
  readonly form: string
  readonly frame: InputPacket['frame']
  readonly start: InputPacket['start']
  readonly captured: InputPacket['captured']
  readonly usual: FrameLayout
  readonly problems: readonly string[]
  readonly prediction: Prediction | null
  readonly observation: Observation | null
  #headers: readonly Header[] | null = null

  constructor(packet: InputPacket, usual: FrameLayout, engines: readonly EngineState[]) {
    this.number = packet.number
    this.form = packet.form
    this.frame = packet.frame
    this.start = packet.start
    this.captured = packet.captured
    this.usual = usual
    this.problems = withProblemsOfInput([], packet)
    this.prediction = engines.length === 0 ? null : predict(this.frame, this.headers, engines)
    this.observation = observe(packet, usual)
  }

  get summary(): string {
    return usualSummary(this.usual)
  }

  get headers(): readonly Header[] {
    this.#headers ??= dissectFrame(this.frame)
    return this.#headers
  }

  get hints(): readonly string[] {
    return allHints(this, this.headers)
  }
}

function withProblemsOfInput(problemsOfFields: readonly string[], { start, captured }: InputPacket): string[] {
  const problems = [...problemsOfFields]
  if (start.certainty === 'guess') problems.unshift('no header was recognised; name the first one with --layer')
  const verdict = recordedFields(captured).get('verdict')
  if (verdict === 'dropped' || verdict === 'lost') problems.push(`${verdict} according to the trace`)
  return problems
}

function allHints({ frame, captured }: InputPacket, headers: readonly Header[]): string[] {
  const hints = hintsFor(frame, headers)
  return UNDERLAY_STEPS.includes(recordedFields(captured).get('step') ?? '') ? [REBUILT, ...hints] : hints
}

function observe({ frame, captured, sighting, number }: InputPacket, layout: FrameLayout): Observation | null {
  return observeFrame(layout, sighting ?? sightingOf(captured, frame.first, layout), number)
}

function explainPrinted(packet: InputPacket, printed: PrintedPacket): Explanation {
  const { summary, observation, badChecksums } = printed
  const problems = badChecksums
    .filter(({ cause }) => cause === 'wrong')
    .map(({ header }) => `${header} checksum: wrong`)
  return { ...packet, headers: [], summary, problems, hints: hintsForText(printed), prediction: null, observation }
}

/** A guess is not enough to decode a link type that is known to be something else. */
function hasUnknownFormat({ captured, start }: InputPacket): boolean {
  return captured !== null && linkStart(captured) === null && start.certainty !== 'given' && start.certainty !== 'sure'
}

function undecoded(packet: InputPacket, engines: readonly EngineState[]): Explanation {
  const frame = { ...packet.frame, first: 'data' } as const
  const summary = `link type ${packet.captured?.linkType}`
  const problems = [`${summary} is not decoded; read it with Wireshark, or name the first header with --layer`]
  const prediction = engines.length === 0 ? null : predict(frame, [], engines)
  const start = { layer: frame.first, certainty: 'given', evidence: [] } as const
  const headers = dissectFrame(frame)
  return { ...packet, frame, start, headers, summary, problems, hints: [], prediction, observation: null }
}

/** One line with its line feed; a terminal wraps it. */
export function explanationLine(explanation: Explanation, terminal: Terminal): string {
  const { number, frame, usual, problems, prediction, captured, printed, observation } = explanation
  const time = printed?.time ?? timeOfDay(explanation)
  const device = observation?.device ?? captured?.interfaceName
  const direction = observation?.direction
  let line = time ? `${time}  ` : ''
  if (device) line += `${shownLine(sanitize(device), terminal)}${direction ? ' ' : '  '}`
  if (direction) line += `${direction}  `
  line += usual === undefined ? explanation.summary : usualSummary(usual, terminal.unicode ? '→' : '->')
  if (printed === undefined) line += `, ${pluralize(frame.wireLength ?? frame.bytes.length, 'byte')}`
  if (problems[0]) line += `  ${mark(false, terminal)} ${problems[0]}`
  if (captured?.comments[0]) line += `  # ${sanitize(captured.comments[0], MAX_COMMENT_LENGTH)}`
  if (prediction) line += `  [${prediction.text}]`
  const label = `${String(number).padStart(4)}  `
  // A search for control characters would cost more than all the rest, and our own text has none.
  const isOwnText = usual !== undefined && prediction === null && !captured?.comments[0]
  return isOwnText && terminal.columns === undefined ? `${label}${line}\n` : paragraph(line, terminal, label)
}

export function explanationText(explanation: Explanation, terminal: Terminal): string {
  const { number, frame, summary, problems, hints, prediction } = explanation
  const marked = (sign: 'good' | 'bad' | 'i') => (text: string) =>
    paragraph(text, terminal, `${markColumn(sign, terminal)} `)
  const stepText = (step: ExplainedStep) => paragraph(step.text, terminal, `  ${stepLabel(step)}`)
  return [
    paragraph(summary, terminal, `${paint('bold', `packet ${number}`, terminal)}  `),
    ...originOf(explanation).map((text) => paragraph(text, terminal)),
    `\n${annotatedHexdump(frame, terminal, { meanings: true })}\n`,
    ...(problems.length === 0 ? [marked('good')(NO_PROBLEM)] : problems.map(marked('bad'))),
    ...hints.map(marked('i')),
    prediction === null
      ? ''
      : `\n${paragraph(prediction.text, terminal, `${paint('bold', 'on the node', terminal)}  `)}`,
    ...(prediction?.steps.map(stepText) ?? []),
  ].join('')
}

export function explanationSection(explanation: Explanation): Section {
  const { number, frame, summary, problems, hints, prediction } = explanation
  const sentence = (text: string): Block => ({ kind: 'text', text })
  const blocks = [...originOf(explanation), ...problems.map((text) => `✗ ${text}`)].map(sentence)
  if (explanation.printed === undefined) blocks.push({ kind: 'bytes', caption: 'Bytes and fields', frame })
  blocks.push(...hints.map(sentence))
  if (prediction !== null) {
    const lines = [...prediction.steps.map(stepLine), prediction.text]
    blocks.push({ kind: 'lines', caption: 'On the node', text: lines.join('\n') })
  }
  return { heading: `Packet ${number}: ${summary}`, verdict: verdictOf(explanation), blocks }
}

function verdictOf({ prediction, problems }: Explanation): { good: boolean; text: string } {
  if (prediction?.verdict === 'dropped') return { good: false, text: prediction.text }
  if (problems.length > 0) return { good: false, text: pluralize(problems.length, 'problem') }
  return { good: true, text: NO_PROBLEM }
}

/** An entry of `packets` in `-o json`; docs/formats.md lists the fields. */
export function explanationData(explanation: Explanation) {
  const { number, form, start, frame, summary, headers, problems, hints, prediction, captured } = explanation
  return {
    number,
    form,
    start,
    time: timeOf(explanation),
    interface: captured?.interfaceName ?? explanation.printed?.observation.device ?? null,
    comments: captured?.comments ?? [],
    hex: hexOf(frame.bytes),
    wireLength: frame.wireLength ?? frame.bytes.length,
    summary,
    headers: headers.map((header) => ({
      ...header,
      fields: header.fields.map((field) => ({ ...field, writer: fieldWriter(header, field) })),
    })),
    problems,
    hints,
    prediction: prediction && { ...prediction, steps: prediction.steps.map(stepLine) },
  }
}

/** Sentences about where the packet comes from and how it was read. */
function originOf(explanation: Explanation): string[] {
  const { form, frame, start, headers, captured } = explanation
  if (explanation.printed !== undefined) return [`read as ${form}`]
  const facts =
    captured === null
      ? [`read as ${form}`]
      : [timeOf(explanation), sanitize(captured.interfaceName ?? ''), captured.direction]
  const evidence = start.evidence.length === 0 ? '' : `: valid ${start.evidence.join(', ')}`
  const guess = start.certainty === 'given' ? '' : `; starts at ${headers[0]?.layer} (${start.certainty}${evidence})`
  return [
    [pluralize(frame.bytes.length, 'byte'), ...facts].filter(Boolean).join(', ') + guess,
    ...(captured?.comments.map((comment) => `# ${sanitize(comment, MAX_COMMENT_LENGTH)}`) ?? []),
  ]
}

/** Returns the time of the capture in ISO 8601, in UTC with nanoseconds; `null` without one, or if no date can hold it. */
function timeOf({ captured }: InputPacket): string | null {
  const ns = captured?.timeNs ?? -1n
  const date = new Date(Number(ns / 1_000_000n))
  if (ns < 0n || Number.isNaN(date.getTime())) return null
  return date.toISOString().replace('Z', `${String(ns % 1_000_000n).padStart(6, '0')}Z`)
}

/** Returns `06:19:12.345678Z`; `null` as {@link timeOf} does. */
function timeOfDay({ captured }: InputPacket): string | null {
  const ns = captured?.timeNs ?? -1n
  const clock = ns < 0n ? null : clockOfSecond(Number(ns / NS_PER_SECOND))
  if (clock === null) return null
  const microseconds = Math.floor(Number(ns % NS_PER_SECOND) / 1000)
  return `${clock}.${String(microseconds).padStart(6, '0')}Z`
}

const clockOfSecond = memoizeLast((second: number): string | null => {
  const date = new Date(1000 * second)
  return Number.isNaN(date.getTime()) ? null : date.toISOString().split(/[T.]/)[1]!
})
