// `flannelette names` through hundreds of random events.
// @module-tag root
// @module-tag daemon
import { test } from 'vitest'
import { playRandomEvents } from '../support/names/random-events.ts'
import { SEED } from '../support/seed.ts'

test.each([1, 2, 3])('series %i: both hosts resolve the names of the model', async (series) => {
  await playRandomEvents(SEED + series, 150)
})
