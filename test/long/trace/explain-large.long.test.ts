// `explain` ends on large inputs that repeat one piece of its syntax.
import { expect, test } from 'vitest'
import { runMain } from '../../support/commands/command-line.ts'

test.each([
  ' ',
  '\n',
  '"',
  '\\',
  '\\"',
  '[',
  '/*',
  '0',
  '00 ',
  '0000: ',
  '0000: 00\n*\n',
  'A',
  'Ag',
  '\x1b[',
  '8100',
  '> ',
  'IP a > b: ',
  'IP a.1 > b.2: Flags [S], seq 1, win \n...\n',
  'tcpdump -',
])(
  'ends on a megabyte of %j',
  async (unit) => {
    const { err } = await runMain('explain', '-c1', `${unit.repeat(1e6 / unit.length)}00`)
    expect(err).not.toContain('unexpected')
  },
  120_000,
)
