// What a run measures, as a function of the flags: the standard set, or a cross product.
import { FlanneletteError, inOneLine, usageError } from '../base/errors.ts'
import { isInstalled } from '../host/command.ts'
import { installStep } from '../host/packages.ts'
import { PROGRAMS } from '../host/programs.ts'
import { LAB_BACKEND_ROWS } from '../learn/lab/backends.ts'
import type { UnderlayKind } from '../learn/lab/plan.ts'
import { postgresProgram } from './applications/postgres.ts'
import { type BenchSetting, CONTESTANTS, type Contestant, type OpenContestant, openInLab } from './contestants.ts'
import { APPLICATION_LOADS, CLIENT_LOADS, MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import type { OtherOverlay } from './peers/replace-daemons.ts'
import { SHORT_MEASURES } from './schedule.ts'

type WantedMeasures = readonly MeasureName[] | 'all' | 'short'

export interface BenchSelection {
  readonly contestant?: readonly string[]
  readonly variant?: Readonly<Record<string, Contestant>>
  readonly build?: Readonly<Record<string, Contestant>>
  readonly peer?: readonly OtherOverlay[]
  readonly measure?: WantedMeasures
  readonly congestion?: string
  readonly underlay?: readonly UnderlayKind[]
  readonly family?: readonly BenchSetting['family'][]
  readonly mtu?: readonly number[]
}

export interface PlannedEntry {
  readonly contestant: string
  readonly measures: readonly MeasureName[]
  open(signal: AbortSignal): Promise<OpenContestant>
}

/** For each setting by name, the entries that take turns; the baseline is first. */
export type BenchPlan = ReadonlyMap<string, readonly PlannedEntry[]>

type Warn = (line: string) => void

/** The contestants of the standard set: all whose program is installed. */
function installedContestants(): string[] {
  const all: Readonly<Record<string, Contestant>> = CONTESTANTS
  return Object.entries(all).flatMap(([name, { forwarder }]) => (!forwarder || isInstalled(forwarder) ? name : []))
}

export function hasBenchProgram(program: string): boolean {
  return isInstalled(program === 'postgres' ? postgresProgram(program) : program)
}

function missingPrograms(measure: MeasureName): string[] {
  return MEASURES[measure].programs?.filter((program) => !hasBenchProgram(program)) ?? []
}

/** Returns the measures whose programs are installed, and one error that names the packages for all the others. */
function checkPrograms(measures: readonly MeasureName[]): { runnable: MeasureName[]; error: FlanneletteError | null } {
  const runnable = measures.filter((name) => missingPrograms(name).length === 0)
  const others = measures.filter((name) => !runnable.includes(name))
  if (others.length === 0) return { runnable, error: null }
  const programs = [...new Set(others.flatMap(missingPrograms))]
  const packages = programs.map((program) => PROGRAMS.get(program)!.debianPackage)
  const message = `cannot measure ${others.join(', ')} without ${programs.join(', ')}`
  const remedy = installStep('Install the missing programs.', packages)
  return { runnable, error: new FlanneletteError('host-command', message, { remedy }) }
}

/** Returns the measures whose programs are installed, and warns of the others. */
function runnableOf(measures: readonly MeasureName[], warn: Warn): MeasureName[] {
  const { runnable, error } = checkPrograms(measures)
  if (error !== null) warn(inOneLine(error))
  return runnable
}

/** A measure that the user has named must be possible, but PostgreSQL is optional beside other measures. `all` stands for those that are. */
export function selectMeasures(wanted: WantedMeasures, hasLabs: boolean, warn: Warn): readonly MeasureName[] {
  if (wanted === 'short') return SHORT_MEASURES
  const fitsPath = (name: MeasureName) => hasLabs || !MEASURES[name].needsLab
  if (wanted === 'all') return runnableOf(MEASURE_NAMES.filter(fitsPath), warn)
  const unfit = wanted.find((name) => !fitsPath(name))
  if (unfit !== undefined)
    throw usageError(
      `the measure "${unfit}" runs only in a lab on one machine`,
      `Remove ${unfit} from --measure when you measure between two machines.`,
    )
  const { runnable, error } = checkPrograms(wanted)
  if (error === null) return runnable
  const lacksOnlyPostgres = wanted.flatMap(missingPrograms).every((program) => program === 'postgres')
  if (!lacksOnlyPostgres || runnable.length === 0) throw error
  warn(inOneLine(error))
  return runnable
}

export function isStandardSet({ contestant, variant, measure, underlay }: BenchSelection): boolean {
  return (contestant ?? variant ?? measure ?? underlay) === undefined
}

/**
 * Labs are named `bench1`, `bench2`, …. `warn` receives a line about measures that are left out.
 * @throws FlanneletteError `usage` if the selection is empty, `host-command` if a named measure lacks a program
 */
export function planBench(selection: BenchSelection, warn: Warn = () => {}): BenchPlan {
  const { contestant, variant, build = {}, measure, underlay, congestion } = selection
  const { peer = [], family = ['ipv4'], mtu = [1500] } = selection
  const isStandard = isStandardSet(selection)
  const selected = isStandard ? runnableOf(STANDARD_MEASURES, warn) : selectMeasures(measure ?? ['tcp'], true, warn)
  const twice = Object.keys(build).find((name) => Object.hasOwn(variant ?? {}, name))
  if (twice !== undefined)
    throw usageError(
      `--variant and --build both use the name "${twice}"`,
      'Give the variant and the build different names.',
    )
  const added: Record<string, Contestant> = { ...variant, ...build }
  for (const overlay of peer) added[overlay.name] = { about: overlay.name, backend: 'host-gw', overlay }
  const known: Record<string, Contestant> = { ...CONTESTANTS, ...added }
  const names = [...(contestant ?? (isStandard ? installedContestants() : ['kernel', 'ours'])), ...Object.keys(added)]
  const underlays = underlay ?? (isStandard ? (['wire', 'uso', 'veth'] as const) : (['wire'] as const))
  const settings = underlays.flatMap((underlay) =>
    family.flatMap((family) => mtu.map((mtuBytes) => ({ underlay, family, mtuBytes, congestion }))),
  )
  const measuresOf = (name: string, setting: BenchSetting) => {
    if (!isStandard) return selected
    const standard = standardMeasures(Object.hasOwn(build, name) ? 'build' : name, setting.underlay)
    return standard.filter((measure) => selected.includes(measure))
  }
  const entriesOf = (setting: BenchSetting) =>
    names
      .map(
        (name, index): PlannedEntry => ({
          contestant: name,
          measures: possible(measuresOf(name, setting), known[name]!, setting),
          open: (signal) => openInLab(`bench${index + 1}`, known[name]!, setting, signal),
        }),
      )
      .filter(({ measures }) => measures.length > 0)
  const plan = new Map(settings.map((setting) => [settingName(setting), entriesOf(setting)]))
  if ([...plan.values()].flat().length > 0) return plan
  throw usageError(
    'the backends "udp" and "ipip", and the overlays chosen with --peer, are measured over IPv4 only',
    'Leave out --family.',
  )
}

/** Over IPv6 there are no peers and fewer backends, and `rtt` replaces sockperf, which lacks IPv6 in Debian. */
function possible(measures: readonly MeasureName[], { backend, overlay }: Contestant, { family }: BenchSetting) {
  if (family === 'ipv4') return measures
  if (!LAB_BACKEND_ROWS[backend ?? 'vxlan'].families.includes('ipv6') || overlay !== undefined) return []
  return [...new Set(measures.map((measure) => (measure === 'sockperf' ? 'rtt' : measure)))]
}

function settingName({ underlay, family, mtuBytes }: BenchSetting): string {
  return `${underlay}${family === 'ipv6' ? ', IPv6' : ''}${mtuBytes === 1500 ? '' : `, MTU ${mtuBytes}`}`
}

const BULK: readonly MeasureName[] = ['tcp', 'tcp-64', 'tcp-both']
const SMALL: readonly MeasureName[] = ['udp-64', 'udp-flows']
const DELAYS: readonly MeasureName[] = ['rtt-bulk', 'rtt-cubic', 'rtt-64', 'sockperf']
const OTHERS: readonly MeasureName[] = [
  'tcp-busy',
  'tcp-gigabit',
  'tcp-100mbit',
  'ssh-100mbit',
  'http-100mbit',
  'udp-512',
  'udp-1400',
  'udp-lossless',
  'connections',
]

/** What `bench` measures when no flag selects, beside one TCP stream of every contestant on `wire`. `build` is each `--build`. */
const STANDARD_SET: Readonly<Record<UnderlayKind, Readonly<Record<string, readonly MeasureName[]>>>> = {
  wire: {
    kernel: [...BULK, ...SMALL, ...DELAYS, ...APPLICATION_LOADS, ...CLIENT_LOADS, ...OTHERS],
    ours: [...BULK, ...SMALL, ...DELAYS, ...APPLICATION_LOADS, ...CLIENT_LOADS, ...OTHERS, 'udp-loss', 'idle'],
    build: [...BULK, ...SMALL, ...DELAYS, ...APPLICATION_LOADS, ...CLIENT_LOADS],
    'four-workers': ['rtt-bulk'],
    realtime: ['tcp-busy'],
    'busy-poll': ['sockperf'],
    flanneld: BULK,
    ovs: ['udp-64'],
  },
  uso: { kernel: ['tcp'], ours: ['tcp'] },
  veth: { kernel: ['tcp', ...SMALL], ours: ['tcp', ...SMALL], flanneld: ['tcp'] },
}

/** Each measure that the standard set has for any contestant. */
export const STANDARD_MEASURES: readonly MeasureName[] = MEASURE_NAMES.filter((name) =>
  Object.values(STANDARD_SET).some((byContestant) => Object.values(byContestant).flat().includes(name)),
)

function standardMeasures(contestant: string, underlay: UnderlayKind): MeasureName[] {
  const measures = STANDARD_SET[underlay][contestant] ?? []
  return MEASURE_NAMES.filter((name) => measures.includes(name) || (name === 'tcp' && underlay === 'wire'))
}
