// The programs that a command line of `flannelette bench` needs beyond those of a lab.
import { parseArgs } from 'node:util'
import { parseMeasures } from '../../src/cli/bench/values.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from '../../src/lab/bench/measures.ts'

const TEXT = { type: 'string' } as const
/** Each of these flags takes the place of the standard set. */
const SELECTING = ['contestant', 'variant', 'measure', 'underlay', 'to', 'between', 'match', 'load', 'seconds']
const WIREGUARD = ['wireguard-go', 'wg']

export function programsOfBench(args: readonly string[]): string[] {
  const { values } = parseArgs({ args: [...args], options: { measure: TEXT, contestant: TEXT }, strict: false })
  const mentions = (name: string) => args.some((word) => word.includes(name))
  if (args[0] === 'compare' || args[0] === 'help' || values.help || values.h) return []
  // The client chooses the measures, and only this one needs a further program on the server.
  if (args[0] === 'serve') return ['sockperf']
  const isStandard = !SELECTING.some((flag) => flag in values)
  const hasLabs = !('to' in values || 'between' in values)
  const measures = namedMeasures(isStandard ? 'all' : String(values.measure ?? 'short'))
  return [
    ...measures.flatMap((name) => (hasLabs || !MEASURES[name].needsLab ? (MEASURES[name].programs ?? []) : [])),
    ...(measures.includes('sockperf') ? ['sockperf'] : []),
    ...(isStandard || values.contestant === 'all' || mentions('wireguard') ? WIREGUARD : []),
    ...('peer' in values && mentions('flanneld') ? ['etcd', 'etcdctl', 'iptables'] : []),
  ]
}

function namedMeasures(text: string): readonly MeasureName[] {
  try {
    const measures = parseMeasures(text)
    if (measures === 'short') return []
    return measures === 'all' ? MEASURE_NAMES : measures
  } catch {
    // The command itself reports a wrong name.
    return []
  }
}
