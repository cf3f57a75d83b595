// What a run measures, as a function of the flags: the standard set, a cross product, or paths to another host.
import { usageError } from '../../base/errors.ts'
import { withPort } from '../../base/text.ts'
import type { UnderlayKind } from '../plan.ts'
import { type BenchSetting, CONTESTANTS, type Contestant, type OpenContestant, openInLab } from './contestants.ts'
import { MEASURE_NAMES, type MeasureName } from './measures.ts'
import type { OtherOverlay } from './peers.ts'
import { type BenchServer, openRemote } from './remote.ts'
import { SPEED_TARGETS } from './targets.ts'

/** The flags of `bench` that select. */
export interface BenchSelection {
  readonly contestant?: readonly string[]
  readonly variant?: Readonly<Record<string, Contestant>>
  readonly peer?: readonly OtherOverlay[]
  readonly measure?: readonly MeasureName[]
  readonly underlay?: readonly UnderlayKind[]
  readonly family?: readonly BenchSetting['family'][]
  readonly mtu?: readonly number[]
  readonly between?: readonly BenchServer[]
}

export interface PlannedEntry {
  readonly contestant: string
  readonly measures: readonly MeasureName[]
  open(signal: AbortSignal): Promise<OpenContestant>
}

/** For each setting by name, the entries that are up at the same time; the baseline is first. */
export type BenchPlan = ReadonlyMap<string, readonly PlannedEntry[]>

/** A contestant of `--match` that the standard set lacks. */
const TWO_WORKERS: Contestant = { about: 'flannelette', daemonArguments: ['--workers=2'] }
/** Measures of the standard set that have no target. */
const WITHOUT_TARGET: readonly MeasureName[] = ['udp-512', 'udp-1400', 'udp-lossless', 'connections']
const BETWEEN_HOSTS: readonly MeasureName[] = ['tcp', 'tcp-64', 'tcp-both', 'udp-64', 'rtt', 'rtt-bulk', 'connections']

/** The standard set: what the targets need, and on `wire` one TCP stream of every contestant and the other measures. */
function standardMeasures(name: string, underlay: UnderlayKind): MeasureName[] {
  const targets = SPEED_TARGETS.filter(
    (one) => one.underlay === underlay && [one.contestant, one.against].includes(name),
  )
  const measures = targets.map(({ measure }) => measure)
  if (underlay === 'wire') measures.push('tcp', ...(['kernel', 'ours'].includes(name) ? WITHOUT_TARGET : []))
  return MEASURE_NAMES.filter((measure) => measures.includes(measure))
}

/** Labs are named `bench1`, `bench2`, …. @throws FlanneletteError `usage` if the selection is empty */
export function planBench(selection: BenchSelection): BenchPlan {
  const { between, contestant, variant, measure, underlay, peer = [], family = ['ipv4'], mtu = [1500] } = selection
  if (between !== undefined) return planBetween(between, measure ?? BETWEEN_HOSTS)
  const isStandard = (contestant ?? variant ?? measure ?? underlay) === undefined
  const added: Record<string, Contestant> = { ...variant }
  for (const overlay of peer) added[overlay.name] = { about: overlay.name, backend: 'host-gw', overlay }
  const known: Record<string, Contestant> = { ...CONTESTANTS, 'two-workers': TWO_WORKERS, ...added }
  const names = [...(contestant ?? (isStandard ? Object.keys(CONTESTANTS) : ['kernel', 'ours'])), ...Object.keys(added)]
  const underlays = underlay ?? (isStandard ? (['wire', 'uso', 'veth'] as const) : (['wire'] as const))
  const settings = underlays.flatMap((underlay) =>
    family.flatMap((family) => mtu.map((mtuBytes) => ({ underlay, family, mtuBytes }))),
  )
  const entriesOf = (setting: BenchSetting) =>
    names
      .map(
        (name, index): PlannedEntry => ({
          contestant: name,
          measures: possible(
            isStandard ? standardMeasures(name, setting.underlay) : (measure ?? ['tcp']),
            known[name]!,
            setting,
          ),
          open: (signal) => openInLab(`bench${index + 1}`, known[name]!, setting, signal),
        }),
      )
      .filter(({ measures }) => measures.length > 0)
  const plan = new Map(settings.map((setting) => [settingName(setting), entriesOf(setting)]))
  if ([...plan.values()].flat().length > 0) return plan
  throw usageError('the backend udp and the peers are measured over IPv4 only', 'leave out --family')
}

/** Over IPv6 there is neither the backend udp nor a peer, and `rtt` replaces sockperf, which lacks IPv6 in Debian. */
function possible(measures: readonly MeasureName[], { backend, overlay }: Contestant, { family }: BenchSetting) {
  if (family === 'ipv4') return measures
  if (backend === 'udp' || overlay !== undefined) return []
  return [...new Set(measures.map((measure) => (measure === 'sockperf' ? 'rtt' : measure)))]
}

function settingName({ underlay, family, mtuBytes }: BenchSetting): string {
  return `${underlay}${family === 'ipv6' ? ', IPv6' : ''}${mtuBytes === 1500 ? '' : `, MTU ${mtuBytes}`}`
}

function planBetween(servers: readonly BenchServer[], measures: readonly MeasureName[]): BenchPlan {
  const entries = servers.map(
    (server): PlannedEntry => ({
      contestant: withPort(server.host, server.port),
      measures,
      open: (signal) => openRemote(server, servers[0]!, signal),
    }),
  )
  return new Map([['two hosts', entries]])
}
