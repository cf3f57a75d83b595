// What `bench` measures when no flag selects: on `wire` one TCP stream of every contestant, and these tables.
import type { UnderlayKind } from '../plan.ts'
import { APPLICATION_LOADS, CLIENT_LOADS, MEASURE_NAMES, type MeasureName } from './measures.ts'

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

/** By contestant; `build` stands for each `--build`. */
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

export function standardMeasures(contestant: string, underlay: UnderlayKind): MeasureName[] {
  const measures = STANDARD_SET[underlay][contestant] ?? []
  return MEASURE_NAMES.filter((name) => measures.includes(name) || (name === 'tcp' && underlay === 'wire'))
}
