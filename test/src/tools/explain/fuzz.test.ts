// `explain` on hostile input; test/long/trace runs a hundred times as many.
import { test } from 'vitest'
import { SEED } from '../../../support/seed.ts'
import { fuzzExplain } from '../../../support/trace/explain-fuzz.ts'

test('explains or refuses 10,000 random and mutated inputs', () => fuzzExplain(10_000, SEED))
