// `explain` on hostile input.
import { expect, test } from 'vitest'
import { runMain } from '../../support/commands/command-line.ts'
import { fuzzExplain } from '../../support/trace/explain-fuzz.ts'

test('explains or refuses 1,000,000 random and mutated inputs', () => fuzzExplain(1_000_000, 2))

test.each([' ', '\n', '"', '\\', '\\"', '[', '/*', '0', '00 ', '0000: ', '0000: 00\n*\n', 'A', 'Ag', '\x1b[', '8100'])(
  'ends on a megabyte of %j',
  async (unit) => {
    const { err } = await runMain('explain', '-c1', `${unit.repeat(1e6 / unit.length)}00`)
    expect(err).not.toContain('unexpected')
  },
  120_000,
)
