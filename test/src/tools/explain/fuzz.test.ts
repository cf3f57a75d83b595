// `explain` on hostile input; test/long/trace runs twenty times as many.
import { test } from 'vitest'
import { fuzzExplain } from '../../../support/trace/explain-fuzz.ts'

test('explains or refuses 50,000 random and mutated inputs', () => fuzzExplain(50_000, 1), 300_000)
