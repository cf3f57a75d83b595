// The parts of docs/benchmarks.md and README.md that are made from results of `flannelette bench`.
import { markdownCode } from '../../../src/base/escape.ts'
import { figureText, isTooNoisy } from '../../../src/bench/figures.ts'
import { APPLICATION_LOADS, CLIENT_LOADS, MEASURES, type MeasureName } from '../../../src/bench/measures.ts'
import { busyWarning, runFacts } from '../../../src/bench/report.ts'
import { type BenchEntry, type BenchResult, entryRatio, FIGURES, findEntry, isRate } from '../../../src/bench/result.ts'
import { sectionsMarkdown } from '../../../src/bench/sections.ts'
import { textOf } from '../rules/source-tree.ts'

/** The applications of the README. */
const HEADLINES: Partial<Record<MeasureName, string>> = {
  'postgres-1': 'PostgreSQL, one client',
  'http-1k': 'web server, 64 clients',
  'http-gigabit': 'web server on a 1 Gbit/s link',
  'beside-8': 'web server beside 8 downloads',
  'beside-100mbit': 'web server beside 4 downloads on a slow card',
}
const CPU_FIGURES = ['cpuPerGbit', 'cpuPerMillion', 'cpuPerRequest'] as const
const OTHER_LOADS = ['beside-100mbit', 'ssh-100mbit', 'http-100mbit', 'udp-64', 'tcp-gigabit', 'sockperf'] as const

function markdownTable(rows: readonly (readonly string[])[]): string {
  return sectionsMarkdown([{ title: '', rows }]).replace(/^#.*\n\n/, '')
}

function loadTitle(name: MeasureName, title = MEASURES[name].title): string {
  const { figure } = MEASURES[name]
  return `${title}, ${FIGURES[figure]}${isRate(figure) ? '' : ' (less is better)'}`
}

function medianText({ measures }: BenchEntry, name: MeasureName): string {
  return figureText(measures[name]![MEASURES[name].figure]!.median)
}

function p99Text({ measures }: BenchEntry, name: MeasureName): string {
  const p99 = measures[name]?.p99
  return p99 === undefined ? '-' : figureText(p99.median / 1000)
}

/** Marks with `≈` what the full report calls too noisy. */
function shortRatio(entry: BenchEntry, kernel: BenchEntry, name: MeasureName): string {
  const ratio = entryRatio(entry, kernel, name, MEASURES[name].figure)
  if (typeof ratio === 'string') return ratio
  return `${isTooNoisy(ratio) ? '≈ ' : ''}${figureText(ratio.median)}`
}

/** Returns `0.51 to 0.64`, or one figure if all values print the same. */
function rangeText(values: readonly number[]): string {
  const ends = new Set([Math.min(...values), Math.max(...values)].map(figureText))
  return [...ends].join(' to ')
}

/** Returns the kernel's entry and that of flannelette with its defaults, which the packet walk calls `polling`. */
function pairOf(result: BenchResult): { kernel: BenchEntry; ours: BenchEntry } {
  const ours = findEntry(result, 'wire', 'ours') ?? findEntry(result, 'wire', 'polling')!
  return { kernel: findEntry(result, 'wire', 'kernel')!, ours }
}

function readmeRow(name: MeasureName, result: BenchResult, title = HEADLINES[name]): string[] {
  const { kernel, ours } = pairOf(result)
  return [loadTitle(name, title), medianText(kernel, name), medianText(ours, name), shortRatio(ours, kernel, name)]
}

/** Every run measures one TCP stream. The manual gives the figure of `streams`, and here also the range of all runs. */
function streamRow(streams: BenchResult, results: readonly BenchResult[]): string[] {
  const rate = ({ measures }: BenchEntry) => measures.tcp!.gbitPerSecond!.median
  const ratios = results.map(pairOf).map(({ kernel, ours }) => rate(ours) / rate(kernel))
  const row = readmeRow('tcp', streams, 'one TCP stream')
  return row.with(-1, `${row.at(-1)} (${rangeText(ratios)})`)
}

/** Summarizes the CPU time of the whole machine per unit of work, over all loads of a run that measure it. */
function cpuRow(result: BenchResult): string[] {
  const { kernel, ours } = pairOf(result)
  const ratios = Object.keys(ours.measures)
    .flatMap((name) => CPU_FIGURES.map((figure) => entryRatio(ours, kernel, name, figure)))
    .flatMap((ratio) => (typeof ratio === 'string' ? [] : [ratio.median]))
    .toSorted((a, b) => a - b)
  const middle = (ratios.length - 1) / 2
  const median = (ratios[Math.floor(middle)]! + ratios[Math.ceil(middle)]!) / 2
  const title = `CPU time for the same work, ${ratios.length} loads (less is better)`
  return [title, '-', '-', `median ${figureText(median)}, from ${rangeText(ratios)}`]
}

function readmeBlock(applications: BenchResult, streams: BenchResult, additions: BenchResult): string {
  const results = [applications, streams, additions]
  const heading = ['load', 'kernel', 'flannelette', 'ratio']
  const loads = (Object.keys(HEADLINES) as MeasureName[]).map((name) => readmeRow(name, applications))
  const rows = [streamRow(streams, results), ...loads, cpuRow(applications)]
  const distinct = (fact: (result: BenchResult) => string) => [...new Set(results.map(fact))].join(' or ')
  const rounds = distinct((result) => `${result.rounds}`)
  const versions = distinct(({ machines }) => machines[0]!.flannelette.split(' ')[0]!)
  const processors = distinct(({ machines }) => `${machines[0]!.cores} cores of ${machines[0]!.cpu}`)
  const noise = rows.some((row) => row.at(-1)!.startsWith('≈')) ? '; ≈ is within the noise' : ''
  const notes = [
    `Medians of ${rounds} rounds with version ${versions}; both hosts share ${processors}${noise}.`,
    `For one TCP stream, the brackets hold the range of ${results.length} separate runs.`,
    ...busyWarning(Math.max(...results.map(({ busyPercent }) => busyPercent))),
  ]
  return `${markdownTable([heading, ...rows])}\n${notes.join('\n')}\n`
}

function directRoutingSentence(result: BenchResult): string {
  const ratio = shortRatio(findEntry(result, 'wire', 'direct-routing')!, pairOf(result).kernel, 'tcp')
  return (
    'Within a LAN, [`DirectRouting`](docs/backends.md#vxlan) skips the tunnel and leaves the packets to the kernel, also without\n' +
    `\`vxlan\`; one TCP stream then has a ratio of ${ratio}.\n`
  )
}

/** Returns a row for each load and a column for each contestant, followed by the facts of the run. */
function applicationsBlock(result: BenchResult): string {
  const kernel = findEntry(result, 'wire', 'kernel')!
  const entries = result.entries.filter(({ setting }) => setting === 'wire')
  const cell = (entry: BenchEntry, name: MeasureName) => {
    const rate = entry === kernel ? medianText(kernel, name) : shortRatio(entry, kernel, name)
    return `${rate} (${p99Text(entry, name)})`
  }
  const heading = ['load', ...entries.map(({ contestant }) => contestant)]
  const loads = [...CLIENT_LOADS, ...APPLICATION_LOADS, ...OTHER_LOADS]
  const rows = loads.map((name) => [loadTitle(name), ...entries.map((entry) => cell(entry, name))])
  return `${markdownTable([heading, ...rows])}\n${factsOf(result)}`
}

/** Returns the rate of one TCP stream for every contestant. */
function streamBlock(result: BenchResult): string {
  const entries = result.entries.filter(({ measures }) => 'tcp' in measures)
  const rows = entries.map((entry) => {
    const kernel = findEntry(result, entry.setting, 'kernel')!
    const ratio = entry === kernel ? '1' : shortRatio(entry, kernel, 'tcp')
    return [`${entry.setting}: ${entry.contestant}`, medianText(entry, 'tcp'), ratio]
  })
  return `${markdownTable([['contestant', loadTitle('tcp'), 'ratio'], ...rows])}\n${factsOf(result)}`
}

function factsOf(result: BenchResult): string {
  return [markdownCode(result.command), ...runFacts(result)].map((line) => `- ${line}\n`).join('')
}

/** Reads a file of bench/results. The manual has no figures of the earlier release that took part. */
export function publishedResult(name: 'applications' | 'latest' | 'additions'): BenchResult {
  const result: BenchResult = JSON.parse(textOf(`bench/results/${name}.json`))
  return { ...result, entries: result.entries.filter(({ contestant }) => contestant !== 'release') }
}

/** Returns the generated parts by the names of their markers. */
export function benchmarkBlocks(): Record<string, string> {
  const streams = publishedResult('latest')
  const applications = publishedResult('applications')
  return {
    stream: streamBlock(streams),
    applications: applicationsBlock(applications),
    readme: `${readmeBlock(applications, streams, publishedResult('additions'))}\n${directRoutingSentence(streams)}`,
  }
}

/** Replaces what stands between `<!-- bench: NAME -->` and `<!-- /bench -->`. */
export function withBlocks(page: string, parts: Readonly<Record<string, string>>): string {
  return page.replace(
    /(<!-- bench: (\w+) -->\n).*?(?=<!-- \/bench -->)/gs,
    (_, marker, name) => `${marker}${parts[name]}\n`,
  )
}
