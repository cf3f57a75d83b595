// `explain` on a million hostile inputs.
import { test } from 'vitest'
import { SEED } from '../support/seed.ts'
import { fuzzExplain } from '../support/trace/explain-fuzz.ts'

test('explains or refuses 1,000,000 random and mutated inputs', () => fuzzExplain(1_000_000, SEED))
