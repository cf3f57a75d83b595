// The table of performance targets, for IPv4 and MTU 1500, and what a result has reached of each.
import type { UnderlayKind } from '../plan.ts'
import { MEASURES, type MeasureName } from './measures.ts'
import { type BenchResult, entryRatio, type Figure, findEntry, isInSpread } from './result.ts'

export interface SpeedTarget {
  readonly measure: MeasureName
  readonly underlay: UnderlayKind
  readonly relation: '≥' | '≤'
  /** A ratio to `against`; without that, a value of the figure. */
  readonly bound: number
  readonly figure: Figure
  readonly contestant: string
  readonly against: string | null
}

function target(
  measure: MeasureName,
  underlay: UnderlayKind,
  relation: '≥' | '≤',
  bound: number,
  more: Partial<SpeedTarget> = {},
): SpeedTarget {
  const { figure } = MEASURES[measure]
  return { measure, underlay, relation, bound, figure, contestant: 'ours', against: 'kernel', ...more }
}

export const SPEED_TARGETS: readonly SpeedTarget[] = [
  target('tcp', 'wire', '≥', 0.95),
  target('tcp', 'wire', '≥', 1.1, { contestant: 'tunnel-gso' }),
  target('tcp', 'wire', '≥', 0.95, { contestant: 'to-kernel' }),
  target('tcp', 'wire', '≥', 0.8, { contestant: 'from-kernel' }),
  target('tcp', 'uso', '≥', 1.2),
  target('tcp', 'veth', '≥', 0.6),
  target('tcp-64', 'wire', '≥', 0.8),
  target('tcp-both', 'wire', '≥', 0.9),
  target('udp-64', 'veth', '≥', 2.5),
  target('udp-64', 'wire', '≥', 2),
  target('udp-flows', 'veth', '≥', 1.2),
  target('udp-flows', 'wire', '≥', 1.2),
  target('udp-loss', 'wire', '≤', 0.1, { against: null }),
  target('sockperf', 'wire', '≤', 1.4),
  target('sockperf', 'wire', '≤', 2, { figure: 'p99' }),
  target('rtt-bulk', 'wire', '≤', 8),
  target('rtt-bulk', 'wire', '≤', 15, { figure: 'p99' }),
  target('rtt-bulk', 'wire', '≤', 8, { contestant: 'four-workers' }),
  target('rtt-bulk', 'wire', '≤', 15, { contestant: 'four-workers', figure: 'p99' }),
  target('tcp', 'uso', '≤', 1, { figure: 'cpuPerGbit' }),
  target('tcp', 'wire', '≤', 1.4, { figure: 'cpuPerGbit' }),
  target('tcp', 'veth', '≥', 15, { against: 'flanneld' }),
  target('tcp', 'wire', '≥', 15, { against: 'flanneld' }),
  target('tcp-64', 'wire', '≥', 15, { against: 'flanneld' }),
  target('tcp-both', 'wire', '≥', 15, { against: 'flanneld' }),
  target('idle', 'wire', '≤', 0.1, { against: null }),
]

/** Returns what was reached, and the verdict: `too noisy` if the bound lies within the spread. */
export function judgeTarget(result: BenchResult, target: SpeedTarget) {
  const { measure, underlay, relation, bound, figure, contestant, against } = target
  const entry = findEntry(result, underlay, contestant)
  const reached =
    against === null
      ? (entry?.measures[measure]?.[figure] ?? 'not measured')
      : entryRatio(entry, findEntry(result, underlay, against), measure, figure)
  if (typeof reached === 'string') return { reached: null, verdict: reached }
  if (isInSpread(bound, reached)) return { reached, verdict: 'too noisy' }
  const isMet = relation === '≥' ? reached.median >= bound : reached.median <= bound
  return { reached, verdict: isMet ? 'met' : 'missed' }
}
