// The printed remedies against real packets, under 500 rule sets.
import { expect, test } from 'vitest'
import { compareRemedies } from '../support/firewall/remedy-twin.ts'
import { SEED } from '../support/seed.ts'

const SHAPES = [
  ['random', 200],
  ['router', 18],
  ['Docker', 16],
  ['k3s', 16],
] as const

test.each((['ipv4', 'ipv6'] as const).flatMap((family) => SHAPES.map(([shape, count]) => ({ shape, family, count }))))(
  'one round of remedies restores the overlay and opens nothing else: $count sets of $shape rules, $family',
  { timeout: 900_000 },
  async ({ shape, family, count }) => {
    const counts = await compareRemedies(shape, family, count, SEED)
    console.log(shape, family, JSON.stringify(counts))
    // The rules must leave something to cure, and something to keep closed.
    expect(counts.setsWithRemedy / count).toBeGreaterThan(shape === 'random' ? 0.6 : 0.99)
    expect(counts.outsideProbesLost / counts.outsideProbes).toBeGreaterThan(0.25)
    expect(counts.leftOnPurpose).toBeLessThanOrEqual(shape === 'random' ? counts.restored / 10 : 0)
  },
)
