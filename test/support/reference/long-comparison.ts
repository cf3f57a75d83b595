// The long form of the comparison with the reference engine: ten million mutated frames each way in all, half of them for
// either encapsulation, in parts with separate seeds (`FLANNELETTE_TEST_SEED` changes them).
import { expect, test } from 'vitest'
import type { EncapsulationName } from '../engine/engine-pair.ts'
import { compareEngines } from './random-load.ts'

const SEED = Number(process.env.FLANNELETTE_TEST_SEED ?? 40)
const PARTS = 5
const FRAMES = 1_000_000

/** Defines the tests of one encapsulation. */
export function compareAtLength(encapsulation: EncapsulationName): void {
  const seeds = Array.from({ length: PARTS }, (_, part) => SEED + part)
  test.each(seeds)(`a million frames each way, ${encapsulation}, seed %i`, (seed) => {
    const comparison = compareEngines(encapsulation, seed, FRAMES)
    for (const direction of ['outbound', 'inbound'] as const) {
      expect(comparison.seen(direction, 'passed')).toBeGreaterThan(FRAMES / 4)
    }
  })
}
