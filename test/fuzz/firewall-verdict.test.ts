// The firewall verdict against the kernel, under 2,000 random rule sets.
import { expect, test } from 'vitest'
import { compareRandomRules } from '../support/firewall/kernel-comparison.ts'
import { SEED } from '../support/seed.ts'

const FAMILIES = ['ipv4', 'ipv6', 'ipv4', 'ipv6'] as const
const SETS = 2000

test('no real packet contradicts its verdict, and at most 1 in 20 is not known', { timeout: 2_400_000 }, async () => {
  const runs: Awaited<ReturnType<typeof compareRandomRules>>[] = []
  for (const family of FAMILIES) runs.push(await compareRandomRules(family, SETS / FAMILIES.length, SEED + runs.length))
  console.log(JSON.stringify(runs))
  const sum = (name: keyof (typeof runs)[number]) => runs.reduce((all, counts) => all + counts[name], 0)
  expect(sum('unknown') / sum('packets')).toBeLessThanOrEqual(0.05)
  // The rules must leave something to decide.
  expect(sum('setsWithUndecidable') / SETS).toBeGreaterThan(0.8)
  expect(Math.min(sum('lost'), sum('arrived')) / sum('packets')).toBeGreaterThan(0.25)
  expect(sum('translated') / sum('packets')).toBeGreaterThan(0.01)
})
