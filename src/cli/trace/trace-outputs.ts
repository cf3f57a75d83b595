// Where `trace` writes journeys. Trees, lines and JSON are written as they come; a diagram and a page at the end.

import { once } from 'node:events'
import { withSteps } from '../../base/remedy-json.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { type OutputForm, type ResultData, resultText } from '../../command/result.ts'
import { writePage } from '../../tools/trace/html/html.ts'
import type { Block, Page, Section } from '../../tools/trace/html/page.ts'
import type { Journey, JourneySource } from '../../tools/trace/journey/journey.ts'
import { byStart, hasFailed } from '../../tools/trace/journey/journey.ts'
import { isoMicroseconds, lastTraceLine, packetLine, startLine } from '../../tools/trace/journey/json-lines.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { diagramMermaid, diagramOf, diagramSvg, diagramText } from '../../tools/trace/view/diagram.ts'
import {
  journeyBytes,
  journeyLine,
  journeyTitle,
  journeyTree,
  journeyVerdictText,
  LOST_HINT,
  leadingTraces,
} from '../../tools/trace/view/journey-text.ts'
import { stepRows } from '../../tools/trace/view/step-rows.ts'
import { stepTitle } from '../../tools/trace/view/step-text.ts'

const DIAGRAM_FORMS = { text: diagramText, mermaid: diagramMermaid, svg: diagramSvg }

export interface TraceOutput {
  /** The next journey is read when it resolves. */
  write(journey: Journey): void | Promise<void>
  end(): void | Promise<void>
}

export interface OutputFlags {
  readonly output: OutputForm | 'line'
  readonly verbose?: number
  readonly diagram?: keyof typeof DIAGRAM_FORMS
  readonly html?: string
  readonly lastDrops?: boolean
}

/** `selection` is as in `Coverage`. After `signal` no write waits for the reader of standard output. */
export function standardOutput(
  flags: OutputFlags,
  source: JourneySource,
  selection: string | null,
  signal: AbortSignal,
): TraceOutput {
  const { output, diagram, verbose: verbosity = 0 } = flags
  const { names } = source
  const terminal = terminalOf(process.stdout)
  const print = (text: string) => printOut(text, signal)
  if (diagram !== undefined) return collecting((all) => print(DIAGRAM_FORMS[diagram](diagramOf(all, names), terminal)))
  // A kept drop may be days old, and have nothing to do with the fault at hand.
  const nowMs = flags.lastDrops ? Date.now() : undefined
  if (output === 'line') return { write: (journey) => print(journeyLine(journey, names, terminal, nowMs)), end() {} }
  if (output === 'text')
    return { write: (journey) => print(journeyTree(journey, { names, verbosity, nowMs }, terminal)), end() {} }
  const printData = (data: ResultData) => print(dataLine(output, data))
  void printData(startLine(source, selection))
  return { write: (journey) => printData(packetLine(journey)), end: () => printData(lastTraceLine(source)) }
}

/** Waits for a slow reader of standard output, until `signal`. */
export async function printOut(text: string, signal: AbortSignal): Promise<void> {
  // main.ts reports a failed write, and aborts the signal.
  if (!process.stdout.write(text)) await once(process.stdout, 'drain', { signal }).catch(() => {})
}

/** Returns one line of JSON, or one document of YAML. */
export function dataLine(form: Exclude<OutputForm, 'text'>, data: ResultData): string {
  return form === 'json' ? `${JSON.stringify(withSteps(data))}\n` : resultText(form, data)
}

/** Writes an empty page at once, so that a wrong path fails before the trace. @throws FlanneletteError */
export function pageOutput(path: string, source: JourneySource, allSegments: boolean): TraceOutput {
  const write = (journeys: readonly Journey[]) => writePage(path, tracePage(journeys, source, allSegments))
  write([])
  return collecting(write)
}

function collecting(end: (journeys: readonly Journey[]) => void | Promise<void>): TraceOutput {
  const journeys: Journey[] = []
  return { write: (journey) => void journeys.push(journey), end: () => end(journeys) }
}

export function tracePage(journeys: readonly Journey[], source: JourneySource, allSegments: boolean): Page {
  const { coverage, names, lostRecords } = source
  const nodes = coverage.map(({ node }) => node.name).join(', ')
  const lost = lostRecords > 0 ? `; ${pluralize(lostRecords, 'record')} not kept` : ''
  const caption = 'The packets below in order of time. A thick line is the tunnel, a cross a drop or a loss.'
  const diagram: Block = { kind: 'image', caption, svg: diagramSvg(diagramOf(journeys, names)) }
  const packets = journeys.toSorted(byStart).map((journey) => packetSection(journey, names, allSegments))
  return {
    title: 'Packet trace',
    about: `${pluralize(journeys.length, 'packet')} traced on ${nodes}${lost}.`,
    sections: packets.length === 0 ? [] : [{ heading: 'Sequence', blocks: [diagram] }, ...packets],
  }
}

function packetSection(journey: Journey, names: AddressNames, allSegments: boolean): Section {
  const { id, timeNs } = journey.traces[0]
  const blocks: Block[] = [{ kind: 'text', text: `packet ${id} at ${isoMicroseconds(timeNs)}` }]
  for (const trace of allSegments ? journey.traces : leadingTraces(journey)) {
    const rows = stepRows(trace, timeNs, allSegments).map((row) => [row.time, stepTitle(row), row.text])
    blocks.push({
      kind: 'table',
      caption: `${trace.node.name}, ${trace.direction}`,
      columns: ['time', 'step', 'result'],
      rows,
    })
  }
  if (journey.verdict === 'lost') blocks.push({ kind: 'text', text: LOST_HINT })
  const captured = journeyBytes(journey)
  if (captured !== null) blocks.push({ kind: 'bytes', ...captured })
  const verdict = {
    good: !hasFailed(journey) && journey.verdict !== 'incomplete',
    text: journeyVerdictText(journey, names),
  }
  return { heading: journeyTitle(journey, names), verdict, blocks }
}
