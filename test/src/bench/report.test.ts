// Statistics, ratios and the chart, from rounds with known values.
import { expect, test } from 'vitest'
import { resultChart } from '../../../src/bench/chart.ts'
import { describeDaemon } from '../../../src/bench/contestants.ts'
import { unitFor } from '../../../src/bench/figures.ts'
import { comparisonSections, resultSections, runFacts } from '../../../src/bench/report.ts'
import { type BenchEntry, type BenchResult, summarizeRounds } from '../../../src/bench/result.ts'

const LINK = { mtuBytes: 1500, offloads: { 'tx-checksumming': false } }

/** Quartiles are `median` ± 0.1. */
function entry(contestant: string, median: number, link = LINK): BenchEntry {
  const values = [-0.2, -0.1, 0, 0.1, 3].map((offset) => median + offset)
  const tcp = summarizeRounds(values.map((value) => ({ gbitPerSecond: value, cpuPerGbit: 1 / value })))
  return { setting: 'wire', contestant, about: '', links: [LINK, link], features: [], measures: { tcp } }
}

function resultWith(ours: BenchEntry): BenchResult {
  const entries = [entry('kernel', 10), ours]
  return { version: 1, at: '', command: '', machines: [], busyPercent: 0, rounds: 5, seconds: 2, entries, failures: [] }
}

test('a series keeps its rounds in order and interpolates quartiles; a figure without values is left out', () => {
  const rounds = [8, 1, 4, 2]
  expect(summarizeRounds(rounds.map((p50) => ({ p50, p99: Number.NaN })))).toEqual({
    p50: { median: 3, q1: 1.75, q3: 5, rounds },
  })
})

const DIFFERENT = 'offloads or MTU differ'

test.each([
  ['0.50', entry('ours', 5)],
  ['2.00', entry('ours', 20)],
  ['0.96', entry('ours', 9.6)],
  ['too noisy (0.99-1.03)', entry('ours', 10.1)],
  ['2.00', entry('ours', 20, { ...LINK, driver: 'veth' })],
  [DIFFERENT, entry('ours', 20, { ...LINK, mtuBytes: 9000 })],
  [DIFFERENT, entry('ours', 20, { ...LINK, offloads: { 'tx-checksumming': true } })],
])('one table for one measure, with the ratio %s', (ratio, ours) => {
  const tables = resultSections(resultWith(ours)).flatMap(({ rows }) => (rows ? [rows.map((row) => row[2])] : []))
  expect(tables).toEqual([['ratio', 'baseline', ratio]])
})

test.each([
  ['gbitPerSecond', [0.004, 0.0093], '4.00 Mbit/s'],
  ['gbitPerSecond', [0.94], '940 Mbit/s'],
  ['gbitPerSecond', [0.5, 4], '0.50 Gbit/s'],
  ['gbitPerSecond', [0.004, 4], '4.00 Mbit/s'],
  ['gbitPerSecond', [0.0002], '200 kbit/s'],
  ['p50', [12_000, 900], '12.0 p50 ms'],
  ['p50', [40, 1500], '40.0 p50 µs'],
  ['drops', [38], '38 drops'],
])('of %s %j the first reads %s', (figure, values, expected) => {
  const { text, title } = unitFor(figure, values)
  expect(`${text(values[0])} ${title}`).toBe(expected)
})

test('tables and comparisons say which way is better', () => {
  const result = resultWith(entry('ours', 5))
  expect(resultSections(result).at(-1).title).toBe('TCP, 1 stream (more is better)')
  expect(comparisonSections(result, result).at(-1).title).toContain('more is better')
})

test('a busy machine and few rounds are reported', () => {
  const result = resultWith(entry('ours', 5))
  expect(runFacts(result).join()).not.toMatch(/not idle|Fewer/)
  expect(runFacts({ ...result, busyPercent: 40, rounds: 4 }).join()).toMatch(/not idle.*Fewer than 5/)
})

test('a flag that has no effect is reported', () => {
  const about = (flag, on, priority) =>
    describeDaemon(
      { about: 'ours', daemonArguments: [flag] },
      { features: { 'tunnel-gso': { on, why: 'old kernel' } }, scheduling: { priority } },
      'wire',
    )
  expect(about('--tunnel-gso', false)).toBe('ours --tunnel-gso (tunnel GSO is not used on wire: old kernel)')
  expect(about('--tunnel-gso', true)).toBe('ours --tunnel-gso')
  expect(about('--worker-priority=realtime', false, 'normal')).toMatch(/realtime \(the priority is refused\)$/)
  expect(about('--worker-priority=realtime', false, 'realtime')).toBe('ours --worker-priority=realtime')
})

test('a comparison divides B by A', () => {
  const { rows } = comparisonSections(resultWith(entry('ours', 4)), resultWith(entry('ours', 6))).at(-1)!
  expect(rows?.map((row) => row.at(-1))).toEqual(['B / A', 'too noisy (0.98-1.02)', '1.50'])
})

test('bars start at 0, the baseline is first, and names are escaped', () => {
  const chart = resultChart(resultWith(entry('<ours>', 5)))
  const [first = 0, second = 0] = [...chart.matchAll(/<rect x.*?width="(\d+)"/g)].map(([, width]) => Number(width))
  expect(second / first).toBeCloseTo(0.5, 2)
  expect(chart).toContain('&#60;ours&#62;')
})
