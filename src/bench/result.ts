// The result of a run as data (docs/bench.schema.json), and its statistics. Every table and chart is made from it.
import { isDeepStrictEqual } from 'node:util'

/** What a round can report, with the title of its column. */
export const FIGURES = {
  gbitPerSecond: 'Gbit/s',
  kiloPacketsPerSecond: 'k packets/s',
  lossPercent: 'loss %',
  connectionsPerSecond: 'connections/s',
  requestsPerSecond: 'requests/s',
  p50: 'p50 µs',
  p99: 'p99 µs',
  p999: 'p99.9 µs',
  cpuPerGbit: 'CPU s/Gbit',
  serverCpuPerGbit: 'server CPU s/Gbit',
  daemonCpuPerGbit: 'daemons s/Gbit',
  cpuPerMillion: 'CPU s/M packets',
  daemonCpuPerMillion: 'daemons s/M packets',
  cpuPerRequest: 'CPU µs/request',
  daemonCpuPerRequest: 'daemons µs/request',
  kiloCallsPerSecond: 'k calls/s',
  packetsPerCall: 'packets/call',
  drops: 'drops',
  daemonCpuPercent: 'CPU %',
  wakeUpsPerSecond: 'wake-ups/s',
  stealPercent: 'steal %',
  loadAverage: 'load',
} as const

export type Figure = keyof typeof FIGURES
export type RoundFigures = Readonly<Partial<Record<Figure, number>>>

export function isRate(figure: Figure): boolean {
  return ['gbitPerSecond', 'kiloPacketsPerSecond', 'connectionsPerSecond', 'requestsPerSecond'].includes(figure)
}

export interface Spread {
  readonly median: number
  /** First quartile. */
  readonly q1: number
  /** Third quartile. */
  readonly q3: number
}

export interface FigureSeries extends Spread {
  readonly rounds: readonly number[]
}

export type MeasureSeries = Readonly<Partial<Record<Figure, FigureSeries>>>

export interface BenchLink {
  /** Of the network card. A saved result may lack it. */
  readonly driver?: string
  readonly mtuBytes: number
  /** Present if the path to the other machine passes less than both links. */
  readonly pathMtuBytes?: number | undefined
  /** By the names that ethtool prints. */
  readonly offloads: Readonly<Record<string, boolean>>
}

/** What wraps the packets at one end of a path. `none`: its route leads into no tunnel device. */
export type EndDataplane = 'kernel' | 'userspace' | 'none' | 'unknown'

/** One contestant in one setting. */
export interface BenchEntry {
  /** The underlay, followed by family and MTU unless they are IPv4 and 1500: `wire`, `wire, IPv6, MTU 9000`. */
  readonly setting: string
  readonly contestant: string
  /** What forwards the packets, with flags or version. */
  readonly about: string
  readonly links: readonly BenchLink[]
  /** Of the client and the server, on a path between two machines. */
  readonly dataplanes?: readonly EndDataplane[] | undefined
  /** Features that the sending daemon had in use at the end. */
  readonly features: readonly string[]
  readonly measures: Readonly<Record<string, MeasureSeries>>
}

export interface BenchMachine {
  readonly kernel: string
  readonly system: string
  readonly cpu: string
  readonly cores: number
  readonly node: string
  /** The version; in a clone followed by the commit, with `+` if the tree had changes. */
  readonly flannelette: string
  readonly iperf3: string
  /** TCP's default congestion control, such as `cubic`. */
  readonly congestion?: string
}

export interface BenchResult {
  readonly version: 1
  /** Start of the run, ISO 8601. */
  readonly at: string
  readonly command: string
  /** This machine, and with `--to` the other one. */
  readonly machines: readonly BenchMachine[]
  /** Percent of all cores that were in use before the run; with `--to`, on the busier machine. */
  readonly busyPercent: number
  readonly rounds: number
  readonly seconds: number
  /** TCP's congestion control in the labs, if `--congestion` replaced that of the machine. */
  readonly congestion?: string | undefined
  /** Present for the short set, in which `rounds` is an upper limit. */
  readonly set?: 'short' | undefined
  /** True if a part of the plan is missing: the run was still going on, ended early, or had a failure. */
  readonly partial?: boolean
  /** The first entry of a setting that has a measure is its baseline. */
  readonly entries: readonly BenchEntry[]
  /** What could not be measured, and why. */
  readonly failures: readonly string[]
}

/** Above this share of all cores a machine is not idle. */
export const IDLE_PERCENT = 10

/** Returns whether a result from a file has the version, numbers and names that a report prints. */
export function isWholeResult({ version, at, busyPercent, rounds, seconds, entries }: BenchResult): boolean {
  const texts = [at, ...entries.flatMap(({ setting, contestant }) => [setting, contestant])]
  const hasNumbers = [busyPercent, rounds, seconds].every(Number.isFinite)
  return version === 1 && hasNumbers && texts.every((text) => typeof text === 'string')
}

/** Returns the value below which a share of the values lies, interpolated (type 7 of R). */
export function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  const place = share * (sorted.length - 1)
  const below = sorted[Math.floor(place)]!
  return below + (sorted[Math.ceil(place)]! - below) * (place % 1)
}

/** Returns the series of each figure of the rounds, with five digits. */
export function summarizeRounds(samples: readonly RoundFigures[]): MeasureSeries {
  const short = (value: number) => Number(value.toPrecision(5))
  const series = (Object.keys(FIGURES) as Figure[]).flatMap((figure) => {
    const rounds = samples.map((sample) => short(sample[figure] ?? Number.NaN)).filter(Number.isFinite)
    const at = (share: number) => short(quantile(rounds, share))
    return rounds.length === 0 ? [] : [[figure, { median: at(0.5), q1: at(0.25), q3: at(0.75), rounds }]]
  })
  return Object.fromEntries(series)
}

export function findEntry({ entries }: BenchResult, setting: string, contestant: string): BenchEntry | undefined {
  return entries.find((entry) => entry.setting === setting && entry.contestant === contestant)
}

/** Returns the ratio of the medians with the range that both interquartile ranges allow, or why there is no ratio. */
export function entryRatio(
  entry: BenchEntry | undefined,
  baseline: BenchEntry | undefined,
  measure: string,
  figure: Figure,
): Spread | 'not measured' | 'offloads or MTU differ' | 'baseline is 0' {
  const one = entry?.measures[measure]?.[figure]
  const base = baseline?.measures[measure]?.[figure]
  if (one === undefined || base === undefined) return 'not measured'
  const settingsOf = (of?: BenchEntry) => of?.links?.map(({ mtuBytes, offloads }) => ({ mtuBytes, offloads }))
  if (!isDeepStrictEqual(settingsOf(entry), settingsOf(baseline))) return 'offloads or MTU differ'
  if (base.q1 === 0) return 'baseline is 0'
  return { median: one.median / base.median, q1: one.q1 / base.q3, q3: one.q3 / base.q1 }
}
