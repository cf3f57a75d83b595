// The benchmark as version 0.1.0 offered it: `--match`, `--load` and `--seconds` compare two contestants. These flags
// select a run of `bench`, whose result then also has the fields of that version.
import { UNDERLAY_KINDS } from '../plan.ts'
import type { BenchSelection } from './plan.ts'
import type { BenchEntry, BenchResult } from './result.ts'

/** Each load as a measure. `scale` converts its figure to the unit, `cpuScale` its CPU figure to seconds per unit. */
export const LOADS = {
  tcp: { measure: 'tcp', unit: 'Gbit/s', figure: 'gbitPerSecond', scale: 1, cpu: 'cpuPerGbit', cpuScale: 1 },
  'small-packets': {
    measure: 'udp-64',
    unit: 'packets/s',
    figure: 'kiloPacketsPerSecond',
    scale: 1000,
    cpu: 'cpuPerMillion',
    cpuScale: 1e-6,
  },
} as const
type Load = keyof typeof LOADS
const LOAD_NAMES = Object.keys(LOADS) as Load[]

export const MATCH_CONTESTANTS = ['kernel', 'ours', 'plain', 'dgram', 'raw', 'two-workers']

export interface MatchFlags {
  /** The baseline and the challenger. */
  readonly match?: readonly string[]
  readonly load?: readonly Load[]
  readonly seconds?: number
}

export function isMatch({ match, load, seconds }: MatchFlags): boolean {
  return (match ?? load ?? seconds) !== undefined
}

/** Returns the flags of a match: all underlays, both loads and no files by default. `time` is in milliseconds. */
export function matchSettings(flags: MatchFlags & BenchSelection & { time: number; save?: string | false }) {
  const { match = ['kernel', 'ours'], load = LOAD_NAMES, seconds } = flags
  return {
    contestant: flags.contestant ?? match,
    measure: flags.measure ?? load.map((name) => LOADS[name].measure),
    underlay: flags.underlay ?? UNDERLAY_KINDS,
    time: seconds === undefined ? flags.time : seconds * 1000,
    save: flags.save ?? false,
  }
}

/** Returns `environment` and `comparisons`. No ratio is demanded, so each `guard` is `null`. */
export function matchFields({ at, machines: [machine], entries }: BenchResult) {
  const comparisons = entries.flatMap((entry) => {
    const baseline = entries.find(({ setting }) => setting === entry.setting)!
    return entry === baseline ? [] : LOAD_NAMES.flatMap((load) => comparison(baseline, entry, load) ?? [])
  })
  return { environment: { at, ...machine, commit: machine?.flannelette.split(' ')[1] ?? 'unknown' }, comparisons }
}

function comparison(baseline: BenchEntry, challenger: BenchEntry, load: Load) {
  const base = summary(baseline, load)
  const challenge = summary(challenger, load)
  if (base === null || challenge === null) return null
  return {
    baseline: baseline.contestant,
    challenger: challenger.contestant,
    load,
    underlay: baseline.setting,
    unit: LOADS[load].unit,
    base,
    challenge,
    ratio: challenge.median / base.median,
    guard: null,
    links: [baseline, challenger].flatMap(({ contestant, links }) =>
      links.map(({ mtuBytes, offloads }, index) => ({
        namespace: `${contestant} host${index + 1}`,
        mtuBytes,
        features: offloads,
      })),
    ),
  }
}

function summary({ measures }: BenchEntry, load: Load) {
  const { measure, figure, scale, cpu, cpuScale } = LOADS[load]
  const series = measures[measure]?.[figure]
  if (series === undefined) return null
  const rounds = series.rounds.map((value) => value * scale)
  const cpuPerMoved = (measures[measure]?.[cpu]?.median ?? Number.NaN) * cpuScale
  return {
    median: series.median * scale,
    lowest: Math.min(...rounds),
    highest: Math.max(...rounds),
    cpuPerMoved,
    rounds,
  }
}
