// `flannelette names` through hundreds of random events.
// @module-tag root
// @module-tag daemon

import { expect, test } from 'vitest'
import { playRandomEvents } from '../support/names/random-events.ts'
import { playRandomFaults } from '../support/names/random-faults.ts'
import { SEED } from '../support/seed.ts'

test.each([1, 2, 3])('series %i: both hosts resolve the names of the model', async (series) => {
  await playRandomEvents(SEED + series, 150)
})

test('five simulated hosts never lead a connection to the wrong container', async () => {
  for (let round = 0; round < 200; round++) {
    expect((await playRandomFaults(SEED * 1000 + round, 100)).connections).toBeGreaterThan(0)
  }
})
