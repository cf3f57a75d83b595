// The table and the sentences at the end of the short set, from known figures.
import { expect, test } from 'vitest'
import { summarizeRounds } from '../../../src/bench/result.ts'
import { summarySections } from '../../../src/bench/summary.ts'

/** Each path has its rates out and back in Gbit/s, and the CPU seconds per Gbit of each machine. */
function summaryOf(paths: Record<string, number[]>, more = {}) {
  const entries = Object.entries(paths).map(([contestant, [out, back, cpu]]) => {
    const stream = (gbitPerSecond) => summarizeRounds([{ gbitPerSecond, cpuPerGbit: cpu, serverCpuPerGbit: cpu }])
    return { setting: 'two hosts', contestant, links: [], measures: { tcp: stream(out), 'tcp-back': stream(back) } }
  })
  return summarySections({ set: 'short', busyPercent: 0, machines: [{ cores: 4 }, { cores: 1 }], entries, ...more })[0]
}

test('it names the share of the rate and the price in CPU time', () => {
  const { rows, conclusion } = summaryOf({ kernel: [0.6, 0.4, 1], bare: [0.9, 0.9, 0.5], ours: [0.3, 0.1, 2.5] })
  expect(rows.slice(0, 4)).toEqual([
    ['measure', 'bare', 'kernel', 'ours', 'ratio', ''],
    ['TCP out, Mbit/s', '900', '600', '300', '0.50', 'more is better'],
    ['TCP out, client CPU s/Gbit', '0.50', '1.00', '2.50', '2.50', 'less is better'],
    ['TCP out, server CPU s/Gbit', '0.50', '1.00', '2.50', '2.50', 'less is better'],
  ])
  expect(conclusion).toEqual([
    "flannelette carries a TCP stream at 200 Mbit/s (mean of both directions): 40 % of the rate of the kernel's VXLAN, for 2.5 times the CPU time per byte.",
  ])
})

test.each([
  ['both tunnels fill the link', [0.9, 0.9, 1], 0.2, /^The link was the limit, /],
  ['ours fills one direction', [0.9, 0.5, 1], 0.2, /^The link was the limit in one direction/],
  ['only the kernel fills it', [0.5, 0.5, 1], 0.2, /^The link was the limit for the kernel;/],
  ["the bare link takes the server's only core", [0.5, 0.5, 2], 1, /^$/],
])('the limit where %s', (_, ours, bareCpu, expected) => {
  const { conclusion } = summaryOf({ kernel: [0.9, 0.9, 1], bare: [0.94, 0.94, bareCpu], ours })
  expect(conclusion.slice(1).join()).toMatch(expected)
})

test('without the kernel the baseline is the bare link, and doubts stand beside the sentence', () => {
  const { title, conclusion } = summaryOf(
    { bare: [1, 1, 1], ours: [0.5, 0.5, 2] },
    { partial: true, busyPercent: 40, rounds: 5 },
  )
  expect(title).toBe('Summary (partial)')
  expect(conclusion.join(' ')).toMatch(/50 % of the rate of the bare link.*Other programs were busy.*few rounds/)
  expect(summaryOf({ ours: [1, 1, 1] })).toBeUndefined()
})
