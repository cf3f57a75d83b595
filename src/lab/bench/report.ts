// A result, or two of them side by side, as sections with tables; sections as text for a terminal and as Markdown.
import { markdownCode, markdownText } from '../../base/escape.ts'
import { table } from '../../base/table.ts'
import { paint, shownLine, type Terminal } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import {
  type BenchEntry,
  type BenchMachine,
  type BenchResult,
  entryRatio,
  FIGURES,
  type Figure,
  findEntry,
  type Spread,
} from './result.ts'

export interface ReportSection {
  readonly title: string
  /** The heading first. */
  readonly rows?: readonly (readonly string[])[]
  /** A command line, before the other lines. */
  readonly command?: string
  readonly lines?: readonly string[]
}

/** Above this share of all cores a machine is not idle. */
const IDLE_PERCENT = 10
const LEAST_ROUNDS = 5
/** Figures of the machine, not of a contestant. */
const OF_THE_MACHINE: readonly Figure[] = ['stealPercent', 'loadAverage']

/** `0.034`, `0.95`, `12.3`, `1234` */
export function figureText(value: number): string {
  if (value >= 100 || value === 0) return value.toFixed(0)
  return value.toFixed(value >= 10 ? 1 : value >= 0.1 ? 2 : 3)
}

const rangeText = ({ q1, q3 }: Spread) => `(${figureText(q1)}-${figureText(q3)})`
const spreadText = (spread: Spread) => `${figureText(spread.median)} ${rangeText(spread)}`

/** A ratio whose spread includes 1 does not tell which contestant is faster. */
export function isTooNoisy(ratio: Spread): boolean {
  return ratio.q1 < 1 && 1 < ratio.q3
}

function ratioText(ratio: Spread | string): string {
  if (typeof ratio === 'string') return ratio
  return isTooNoisy(ratio) ? `too noisy ${rangeText(ratio)}` : figureText(ratio.median)
}

export function busyWarning(busyPercent: number): string[] {
  return busyPercent > IDLE_PERCENT
    ? ['The machine was not idle: other load slows userspace down more than the kernel.']
    : []
}

/** A file may lack any of these descriptions, and some kernels name no CPU. */
function machineText(machine: Partial<BenchMachine>): string {
  const named = (key: Exclude<keyof BenchMachine, 'cores'>) => machine[key] || 'unknown'
  const cores = machine.cores == null ? 'cores' : pluralize(machine.cores, 'core')
  const parts = [
    `flannelette ${named('flannelette')}`,
    `Linux ${named('kernel')}`,
    machine.system || 'an unknown system',
    `${cores} of ${machine.cpu || 'an unknown CPU'}`,
    `Node ${named('node')}`,
    `iperf ${named('iperf3')}`,
    ...(machine.congestion ? [`TCP with ${machine.congestion}`] : []),
  ]
  return `${parts.join(', ')}.`
}

/** Returns the minute in UTC, so that two runs can be compared. A time without a zone cannot be converted, and stays. */
function startText(at: string): string {
  const ms = /T.*(Z|[+-]\d\d:?\d\d)$/i.test(at) ? Date.parse(at) : Number.NaN
  return Number.isNaN(ms) ? at || 'At an unknown time' : `${new Date(ms).toISOString().slice(0, 16)}Z`
}

/** Returns the lines without which the figures cannot be interpreted. */
export function runFacts({ machines, at, rounds, seconds, congestion, busyPercent, entries }: BenchResult): string[] {
  const all = entries.flatMap(({ measures }) => Object.values(measures))
  const most = (figure: Figure) => figureText(Math.max(0, ...all.flatMap((series) => series[figure]?.rounds ?? [])))
  return [
    ...machines.map((machine) => machineText(congestion ? { ...machine, congestion } : machine)),
    `${startText(at)}: medians of ${pluralize(rounds, 'round')} of ${seconds} s, in turn, after a warm-up.`,
    `CPU in use before the run: ${busyPercent} %. Highest steal time of a round: ${most('stealPercent')} %. Highest load average: ${most('loadAverage')}.`,
    ...busyWarning(busyPercent),
    ...(rounds < LEAST_ROUNDS
      ? [`Fewer than ${LEAST_ROUNDS} rounds do not show the spread: do not quote these figures.`]
      : []),
  ]
}

/** Returns the entries that have a measure, each with its baseline. */
export function entriesWith(
  { entries }: BenchResult,
  name: MeasureName,
): { entry: BenchEntry; baseline: BenchEntry }[] {
  const found = entries.filter(({ measures }) => measures[name]?.[MEASURES[name].figure] !== undefined)
  return found.map((entry) => ({ entry, baseline: found.find(({ setting }) => setting === entry.setting)! }))
}

function measureSection(result: BenchResult, name: MeasureName): ReportSection {
  const { title, figure } = MEASURES[name]
  const found = entriesWith(result, name)
  const others = (Object.keys(FIGURES) as Figure[]).filter(
    (one) => one !== figure && !OF_THE_MACHINE.includes(one) && found.some(({ entry }) => entry.measures[name]![one]),
  )
  const rows = found.map(({ entry, baseline }) => {
    const series = entry.measures[name]!
    return [
      `${entry.setting}: ${entry.contestant}`,
      spreadText(series[figure]!),
      entry === baseline ? 'baseline' : ratioText(entryRatio(entry, baseline, name, figure)),
      ...others.map((one) => (series[one] ? figureText(series[one].median) : '-')),
    ]
  })
  return { title, rows: [['contestant', FIGURES[figure], 'ratio', ...others.map((one) => FIGURES[one])], ...rows] }
}

/** Returns the sections that have content. */
export function resultSections(result: BenchResult): ReportSection[] {
  const sections: ReportSection[] = [
    { title: 'Run', command: result.command, lines: runFacts(result) },
    {
      title: 'Contestants',
      lines: [...new Set(result.entries.map(({ contestant, about }) => `${contestant}: ${about}`))],
    },
    ...MEASURE_NAMES.map((name) => measureSection(result, name)),
    { title: 'Not measured', lines: result.failures },
  ]
  return sections.filter(({ rows = [], lines = [] }) => rows.length > 1 || lines.length > 0)
}

/** Returns the main figure of everything that both results have measured, and B divided by A. */
export function compareResults(a: BenchResult, b: BenchResult) {
  return MEASURE_NAMES.flatMap((measure) =>
    entriesWith(b, measure).flatMap(({ entry }) => {
      const { setting, contestant } = entry
      const { figure } = MEASURES[measure]
      const earlier = findEntry(a, setting, contestant)
      const before = earlier?.measures[measure]?.[figure]
      if (before === undefined) return []
      const ratio = entryRatio(entry, earlier, measure, figure)
      return [{ setting, contestant, measure, figure, a: before, b: entry.measures[measure]![figure]!, ratio }]
    }),
  )
}

export function comparisonSections(a: BenchResult, b: BenchResult): ReportSection[] {
  const rows = compareResults(a, b).map((row) => [
    `${row.setting}: ${row.measure} of ${row.contestant}, ${FIGURES[row.figure]}`,
    spreadText(row.a),
    spreadText(row.b),
    ratioText(row.ratio),
  ])
  const lines = [
    'A machine changes between runs: the ratio of an unchanged contestant, such as kernel, shows by how much.',
  ]
  return [
    { title: 'A', lines: runFacts(a) },
    { title: 'B', lines: runFacts(b) },
    { title: 'Comparison', lines, rows: [['measure', 'A', 'B', 'B / A'], ...rows] },
  ]
}

const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

export function sectionsText(sections: readonly ReportSection[], terminal: Terminal): string {
  const parts = sections.map(({ title, command, lines = [], rows: [heading, ...rows] = [] }) => {
    const all = command === undefined ? lines : [`\`${command}\``, ...lines]
    const columns = heading?.map((cell, index) => ({ title: shownLine(cell, terminal), wrap: index === 0 }))
    const body = all.map((line) => paragraph(line, terminal)).join('') + (columns ? table(columns, rows, terminal) : '')
    return `${paint('bold', capitalized(title), terminal)}\n${body}`
  })
  return parts.join('\n')
}

export function sectionsMarkdown(sections: readonly ReportSection[]): string {
  const row = (cells: readonly string[]) => `| ${cells.map(markdownText).join(' | ')} |\n`
  const blocks = sections.flatMap(({ title, command, lines = [], rows: [heading, ...rows] = [] }) => [
    `### ${markdownText(capitalized(title))}\n`,
    [...(command === undefined ? [] : [markdownCode(command)]), ...lines.map(markdownText)]
      .map((line) => `- ${line}\n`)
      .join(''),
    heading ? `${row(heading)}${'|---'.repeat(heading.length)}|\n${rows.map(row).join('')}` : '',
  ])
  return blocks.filter((block) => block !== '').join('\n')
}
