// The end of the short set: one table, and a sentence that says what userspace costs.
import { formatBitrate } from '../base/text.ts'
import { shortRatioText, unitFor, whatIsBetter } from './figures.ts'
import type { MeasureName } from './measures.ts'
import {
  type BenchEntry,
  type BenchMachine,
  type BenchResult,
  entryRatio,
  type Figure,
  findEntry,
  IDLE_PERCENT,
} from './result.ts'
import type { ReportSection } from './sections.ts'

type Row = readonly [label: string, measure: MeasureName, figure: Figure]

interface Compared {
  readonly bare: BenchEntry | undefined
  readonly kernel: BenchEntry | undefined
  readonly ours: BenchEntry
  /** The kernel's VXLAN, or without it the bare link. */
  readonly baseline: BenchEntry
  /** The directions that both have measured. */
  readonly streams: readonly MeasureName[]
}

const STREAMS = { tcp: 'TCP out', 'tcp-back': 'TCP back' } as const
const STREAM_NAMES = Object.keys(STREAMS) as (keyof typeof STREAMS)[]
/** A tunnel with this share of the bare rate fills the link: its headers take up to 5 %, and rounds vary. */
const FULL_SHARE = 0.9
/** Above this share of the two cores that one stream can use, a machine may be the limit. */
const BUSY_SHARE = 0.5

/** Returns a section for each setting in which flannelette and a baseline have a stream. */
export function summarySections(result: BenchResult): ReportSection[] {
  if (result.set !== 'short') return []
  const settings = [...new Set(result.entries.map(({ setting }) => setting))]
  return settings.flatMap((setting) => {
    const compared = comparedIn(result, setting)
    if (compared === null) return []
    const rows = summaryRows(compared, result.machines.length > 1)
    const noise = rows.some((row) => row.at(-2)?.startsWith('~')) ? '; ~ is within the noise' : ''
    return {
      title: `Summary${settings.length > 1 ? ` for ${setting}` : ''}${result.partial ? ' (partial)' : ''}`,
      lines: [`The ratio is flannelette (ours) divided by ${nameOf(compared.baseline)}${noise}.`],
      rows,
      conclusion: [costSentence(compared), ...linkSentence(compared, result.machines), ...doubts(compared, result)],
    }
  })
}

function doubts({ ours, streams }: Compared, { busyPercent, rounds }: BenchResult): string[] {
  const wasShortened = streams.some((name) => ours.measures[name]!.gbitPerSecond!.rounds.length < rounds)
  return [
    ...(busyPercent > IDLE_PERCENT ? ['Other programs were busy, and their CPU time is included.'] : []),
    ...(wasShortened
      ? ['The stream had few rounds, and Node may still have been compiling; --time 5 measures longer.']
      : []),
  ]
}

function medianOf(entry: BenchEntry | undefined, measure: MeasureName, figure: Figure): number | undefined {
  return entry?.measures[measure]?.[figure]?.median
}

function comparedIn(result: BenchResult, setting: string): Compared | null {
  const [bare, kernel, ours] = ['bare', 'kernel', 'ours'].map((name) => findEntry(result, setting, name))
  const sharedStreams = (other: BenchEntry | undefined) =>
    STREAM_NAMES.filter((name) => [ours, other].every((entry) => medianOf(entry, name, 'gbitPerSecond')))
  const baseline = [kernel, bare].find((entry) => sharedStreams(entry).length > 0)
  return ours && baseline ? { bare, kernel, ours, baseline, streams: sharedStreams(baseline) } : null
}

function nameOf({ contestant }: BenchEntry): string {
  return contestant === 'kernel' ? "the kernel's VXLAN" : 'the bare link'
}

function summaryRows({ bare, kernel, ours, baseline }: Compared, hasTwoMachines: boolean): string[][] {
  const columns = [bare, kernel, ours].filter((entry) => entry !== undefined)
  const wanted: Row[] = [
    ...STREAM_NAMES.flatMap((name): Row[] => [
      [`${STREAMS[name]},`, name, 'gbitPerSecond'],
      [`${STREAMS[name]},${hasTwoMachines ? ' client' : ''}`, name, 'cpuPerGbit'],
      [`${STREAMS[name]},`, name, 'serverCpuPerGbit'],
    ]),
    ['64-byte UDP,', 'udp-64', 'kiloPacketsPerSecond'],
    ['round trip idle,', 'rtt', 'p50'],
    ['round trip under load,', 'rtt-load', 'p50'],
  ]
  const rows = wanted.flatMap(([label, measure, figure]) => {
    const medians = columns.map((entry) => medianOf(entry, measure, figure))
    const known = medians.filter((median) => median !== undefined)
    if (known.length === 0) return []
    const unit = unitFor(figure, known)
    const cells = medians.map((median) => (median === undefined ? '-' : unit.text(median)))
    const ratio = shortRatioText(entryRatio(ours, baseline, measure, figure))
    return [[`${label} ${unit.title}`, ...cells, ratio, whatIsBetter(figure)]]
  })
  return [['measure', ...columns.map(({ contestant }) => contestant), 'ratio', ''], ...rows]
}

/** Rates are means of the directions, and the CPU time is that of both machines. */
function costSentence({ ours, baseline, streams }: Compared): string {
  const mean = (entry: BenchEntry, figure: Figure) =>
    streams.reduce((sum, name) => sum + (medianOf(entry, name, figure) ?? 0), 0) / streams.length
  const rate = (entry: BenchEntry) => mean(entry, 'gbitPerSecond')
  const cpu = (entry: BenchEntry) => mean(entry, 'cpuPerGbit') + mean(entry, 'serverCpuPerGbit')
  const percent = (100 * rate(ours)) / rate(baseline)
  const share = `${percent < 1 ? 'less than 1' : Math.round(percent)} % of the rate of ${nameOf(baseline)}`
  const price = cpu(baseline) > 0 ? `, for ${(cpu(ours) / cpu(baseline)).toFixed(1)} times the CPU time per byte` : ''
  return `flannelette carries a TCP stream at ${formatBitrate(rate(ours) * 1e9)}${streams.length > 1 ? ' (mean of both directions)' : ''}: ${share}${price}.`
}

/** The kernel's VXLAN costs so little that it can come close to the bare link also where the CPU limits both. */
function linkSentence({ bare, kernel, ours, streams }: Compared, machines: readonly BenchMachine[]): string[] {
  const rate = (entry: BenchEntry | undefined, name: MeasureName) =>
    medianOf(entry, name, 'gbitPerSecond') ?? Number.NaN
  const filledBy = (entry: BenchEntry | undefined) =>
    streams.filter((name) => rate(entry, name) >= FULL_SHARE * rate(bare, name))
  const hasSpareCpu = (name: MeasureName) =>
    machines.every(({ cores }, index) => {
      const secondsPerGbit = medianOf(bare, name, index === 0 ? 'cpuPerGbit' : 'serverCpuPerGbit') ?? Number.NaN
      return secondsPerGbit * rate(bare, name) < BUSY_SHARE * Math.min(cores, 2)
    })
  const where = (names: readonly MeasureName[]) => (names.length < streams.length ? ' in one direction' : '')
  const byOurs = filledBy(ours)
  if (byOurs.length > 0) return [`The link was the limit${where(byOurs)}, so the CPU time says more than the rate.`]
  const byKernel = filledBy(kernel).filter(hasSpareCpu)
  if (byKernel.length === 0) return []
  return [`The link was the limit for the kernel${where(byKernel)}; on a faster link its lead would be greater.`]
}
