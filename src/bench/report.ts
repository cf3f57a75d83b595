// A result, or two of them side by side, as sections with tables.
import { pluralize } from '../base/text.ts'
import { figureText, ratioText, spreadText, unitFor, whatIsBetter } from './figures.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import {
  type BenchEntry,
  type BenchLink,
  type BenchMachine,
  type BenchResult,
  entryRatio,
  FIGURES,
  type Figure,
  findEntry,
  IDLE_PERCENT,
} from './result.ts'
import type { ReportSection } from './sections.ts'
import { summarySections } from './summary.ts'

const LEAST_ROUNDS = 5
/** In the order of `machines`, `links` and `dataplanes`. */
const ROLES = ['client', 'server']
/** Figures of the machine, not of a contestant. */
const OF_THE_MACHINE: readonly Figure[] = ['stealPercent', 'loadAverage']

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
export function runFacts(result: BenchResult): string[] {
  const { machines, at, rounds, seconds, congestion, busyPercent, entries, partial } = result
  const all = entries.flatMap(({ measures }) => Object.values(measures))
  const most = (figure: Figure) => figureText(Math.max(0, ...all.flatMap((series) => series[figure]?.rounds ?? [])))
  // Every round has a load average.
  const counts = all.length === 0 ? [rounds] : all.map((series) => series.loadAverage?.rounds.length ?? rounds)
  const fewest = Math.min(...counts)
  const greatest = Math.max(...counts)
  const howMany = `${fewest < greatest ? `${fewest} to ` : ''}${pluralize(greatest, 'round')}`
  const roleOf = (index: number) => (machines.length > 1 ? `${ROLES[index]}: ` : '')
  return [
    ...(partial ? ['This result is partial: not all that was planned is measured.'] : []),
    ...machines.map((machine, index) => roleOf(index) + machineText(congestion ? { ...machine, congestion } : machine)),
    `${startText(at)}: medians of ${howMany} of ${seconds} s, in turn, after a warm-up.`,
    `CPU in use before the run: ${busyPercent} %. Highest steal time of a round: ${most('stealPercent')} %. Highest load average: ${most('loadAverage')}.`,
    ...busyWarning(busyPercent),
    ...(fewest < LEAST_ROUNDS
      ? [
          `Fewer than ${LEAST_ROUNDS} rounds do not show the spread: for figures to quote, run with --rounds ${LEAST_ROUNDS}.`,
        ]
      : []),
  ]
}

function linkText({ driver, mtuBytes, pathMtuBytes, offloads }: BenchLink): string {
  const ofPath = pathMtuBytes === undefined ? '' : `, path MTU ${pathMtuBytes}`
  const used = Object.keys(offloads).filter((name) => offloads[name])
  return `${driver ? `driver ${driver}, ` : ''}MTU ${mtuBytes}${ofPath}; ${used.join(', ') || 'no offloads'}.`
}

/** Returns a line for the interface of each machine, or for the link of each setting in labs. */
export function linkFacts({ machines, entries }: BenchResult): string[] {
  const lines = entries.flatMap(({ setting, links = [] }) =>
    links.map((link, index) => `${machines.length > 1 ? `${ROLES[index]}'s interface` : setting}: ${linkText(link)}`),
  )
  return [...new Set(lines)]
}

export function contestantFacts({ entries }: BenchResult): string[] {
  const lines = entries.map(({ contestant, about, dataplanes: [client, server] = [] }) => {
    if (client === undefined) return `${contestant}: ${about}`
    const ends = client === server ? client : `${client} on the client, ${server} on the server`
    return `${contestant}: ${about} (dataplane: ${ends})`
  })
  return [...new Set(lines)]
}

/** Returns the entries that have a measure, each with its baseline. */
export function entriesWith(
  { entries }: Pick<BenchResult, 'entries'>,
  name: MeasureName,
): { entry: BenchEntry; baseline: BenchEntry }[] {
  const found = entries.filter(({ measures }) => measures[name]?.[MEASURES[name].figure] !== undefined)
  return found.map((entry) => ({ entry, baseline: found.find(({ setting }) => setting === entry.setting)! }))
}

export function measureSection(result: Pick<BenchResult, 'entries'>, name: MeasureName): ReportSection {
  const { title, figure } = MEASURES[name]
  const found = entriesWith(result, name)
  const others = (Object.keys(FIGURES) as Figure[]).filter(
    (column) =>
      column !== figure && !OF_THE_MACHINE.includes(column) && found.some(({ entry }) => entry.measures[name]![column]),
  )
  const unitOf = (column: Figure) =>
    unitFor(
      column,
      found.flatMap(({ entry }) => entry.measures[name]![column]?.median ?? []),
    )
  const rows = found.map(({ entry, baseline }) => {
    const series = entry.measures[name]!
    return [
      `${entry.setting}: ${entry.contestant}`,
      spreadText(series[figure]!, unitOf(figure)),
      entry === baseline ? 'baseline' : ratioText(entryRatio(entry, baseline, name, figure)),
      ...others.map((column) => (series[column] ? unitOf(column).text(series[column].median) : '-')),
    ]
  })
  const heading = ['contestant', unitOf(figure).title, 'ratio', ...others.map((column) => unitOf(column).title)]
  return { title: `${title} (${whatIsBetter(figure)})`, rows: [heading, ...rows] }
}

/** Returns the sections that have content. @param measures those whose tables are wanted */
export function resultSections(result: BenchResult, measures = MEASURE_NAMES): ReportSection[] {
  const sections: ReportSection[] = [
    { title: 'About this run', command: result.command, lines: [...runFacts(result), ...linkFacts(result)] },
    { title: 'Contestants', lines: contestantFacts(result) },
    ...measures.map((name) => measureSection(result, name)),
    { title: 'Not measured', lines: result.failures },
    ...summarySections(result),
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

function comparedMeasure(comparison: ReturnType<typeof compareResults>, name: MeasureName): ReportSection[] {
  const { title, figure } = MEASURES[name]
  const compared = comparison.filter(({ measure }) => measure === name)
  if (compared.length === 0) return []
  const medians = compared.flatMap((row) => [row.a.median, row.b.median])
  const unit = unitFor(figure, medians)
  const rows = compared.map((row) => [
    `${row.setting}: ${row.contestant}`,
    spreadText(row.a, unit),
    spreadText(row.b, unit),
    ratioText(row.ratio),
  ])
  return [
    { title: `${title}, ${unit.title} (${whatIsBetter(figure)})`, rows: [['contestant', 'A', 'B', 'B / A'], ...rows] },
  ]
}

export function comparisonSections(a: BenchResult, b: BenchResult): ReportSection[] {
  const comparison = compareResults(a, b)
  // Between two machines, the same name may stand for another dataplane in each result.
  const factsOf = (result: BenchResult) => [
    ...runFacts(result),
    ...(result.machines.length > 1 ? contestantFacts(result) : []),
  ]
  const lines = [
    'A is the first file, and B the second. The tables have what both have measured.',
    'A machine changes between runs: the ratio of an unchanged contestant, such as kernel, shows by how much.',
  ]
  return [
    { title: 'A', lines: factsOf(a) },
    { title: 'B', lines: factsOf(b) },
    { title: 'Comparison', lines },
    ...MEASURE_NAMES.flatMap((name) => comparedMeasure(comparison, name)),
  ]
}
