// The series of the traffic charts, across restarts, gaps and rewinding.
import { expect, test } from 'vitest'
import type { ClusterSnapshot } from '../../../../src/tools/web/cluster.ts'
import { type Counter, ratesOf, type Sample, totalsOf, withSample } from '../../../../src/tools/web/traffic-rates.ts'

const HOSTS = ['0', '1']
const sent: Counter = ({ sentPackets }) => sentPackets

/** A row holds the time in milliseconds, then the packets that each host has sent. */
function samplesOf(...rows: (number | null)[][]): Sample[] {
  return rows.reduce<Sample[]>((samples, [timeMs, ...counts]) => {
    const hosts = counts.map((count, index) => ({
      name: HOSTS[index],
      traffic: count === null ? null : { sentPackets: count },
    }))
    return withSample(samples, { timeMs, hosts } as unknown as ClusterSnapshot)
  }, [])
}

test('rates are per second, and summed over the chosen hosts', () => {
  const samples = samplesOf([0, 100, 0], [500, 110, 1], [2500, 110, 9])
  expect(ratesOf(samples, HOSTS, sent)).toEqual([null, 22, 4])
  expect(ratesOf(samples, ['1'], sent)).toEqual([null, 2, 4])
})

test('a restart causes no negative rate', () => {
  expect(ratesOf(samplesOf([0, 900, 0], [1000, 3, 5]), HOSTS, sent)).toEqual([null, 8])
})

test('a host that was not read leaves a gap, and no peak on its return', () => {
  expect(ratesOf(samplesOf([0, 900], [1000, null], [2000, 950], [3000, 951]), HOSTS, sent)).toEqual([
    null,
    null,
    null,
    1,
  ])
})

test('rewinding removes the later samples', () => {
  expect(totalsOf(samplesOf([0, 1], [10, 2], [20, 3], [10, 7]), HOSTS, sent)).toEqual([1, 7])
})

test('two minutes are kept', () => {
  const samples = samplesOf(...Array.from({ length: 501 }, (_, second) => [second * 1000, second]))
  expect(samples[0]?.timeMs).toBe(380_000)
})
