// Converts the counters in successive snapshots of a cluster into the series of the traffic charts.
import type { ClusterHost, TrafficTotals } from './cluster.ts'

/** Two minutes of a live cluster. */
const MAX_SAMPLES = 121

export interface Sample {
  readonly timeMs: number
  /** By host name; only hosts whose counters can be read. */
  readonly totals: ReadonlyMap<string, TrafficTotals>
}

/** The part of a snapshot that a sample keeps. */
interface Reading {
  readonly timeMs: number
  readonly hosts: readonly Pick<ClusterHost, 'name' | 'traffic'>[]
}

export type Counter = (totals: TrafficTotals) => number

/** Appends a snapshot. It replaces samples that are not older, as after a clock was set back. */
export function withSample(samples: readonly Sample[], { timeMs, hosts }: Reading): Sample[] {
  const totals = new Map(hosts.flatMap(({ name, traffic }) => (traffic === null ? [] : [[name, traffic] as const])))
  return [...samples.filter((sample) => sample.timeMs < timeMs), { timeMs, totals }].slice(-MAX_SAMPLES)
}

/** Returns for each sample the sum of a counter over `hosts`; `null` where none of them was read. */
export function totalsOf(samples: readonly Sample[], hosts: readonly string[], counter: Counter): (number | null)[] {
  return samples.map(({ totals }) => sum(hosts.flatMap((host) => totals.get(host) ?? []).map(counter)))
}

/**
 * Returns for each sample the growth per second since the sample before, summed over `hosts`; `null` where no host was
 * read both times. A counter that has fallen has restarted from zero.
 */
export function ratesOf(samples: readonly Sample[], hosts: readonly string[], counter: Counter): (number | null)[] {
  return samples.map(({ timeMs, totals }, index) => {
    const previous = samples[index - 1]
    if (previous === undefined) return null
    const rates = hosts
      .filter((host) => totals.has(host) && previous.totals.has(host))
      .map((host) => {
        const now = counter(totals.get(host)!)
        const before = counter(previous.totals.get(host)!)
        return ((now < before ? now : now - before) * 1000) / (timeMs - previous.timeMs)
      })
    return sum(rates)
  })
}

function sum(values: readonly number[]): number | null {
  return values.length === 0 ? null : values.reduce((total, value) => total + value)
}
