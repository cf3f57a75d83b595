// The comparison of the benchmark with one short round: both overlays come up, both loads run on both, and nothing is left.
// Its figures prove nothing about speed; those of speed.test.ts do.
import { afterAll, expect, test } from 'vitest'
import { compare, removeLabs } from '../../bench/netns/compare.ts'
import { labName } from '../../bench/netns/contestants.ts'
import { existingNamespaces } from '../../src/lab/lifecycle.ts'

afterAll(() => removeLabs())

test('kernel and userspace are measured in turns under both loads, and the labs are removed', async () => {
  const lines: string[] = []
  const progress = (line: string) => lines.push(line)
  const comparisons = await compare({
    underlay: 'wire',
    loads: ['tcp', 'small-packets'],
    rounds: 1,
    seconds: 1,
    progress,
  })
  expect(lines.map((line) => line.replace(/ [\d.e+]+$/, ''))).toEqual([
    'wire tcp round 1: kernel',
    'wire tcp round 1: ours',
    'wire small-packets round 1: kernel',
    'wire small-packets round 1: ours',
  ])
  const [tcp, small] = comparisons
  expect(tcp?.challenge.median).toBeGreaterThan(0.1) // Gbit/s
  expect(tcp?.base.median).toBeGreaterThan(0.1)
  expect(small?.challenge.median).toBeGreaterThan(1000) // packets/s
  expect(small?.base.median).toBeGreaterThan(1000)
  expect(tcp?.challenge.cpuPerMoved).toBeGreaterThan(0)
  expect(tcp?.guard).toBe(0.6)
  expect(small?.guard).toBeNull()
  for (const link of tcp?.links ?? []) {
    expect(link).toMatchObject({ mtuBytes: 1500, features: { 'tx-checksumming': false, 'tx-udp-segmentation': false } })
  }
  expect(tcp?.links).toHaveLength(4)
  for (const one of ['kernel', 'ours'] as const) expect(existingNamespaces(labName(one))).toEqual([])
})
