// The lifetimes that `token` and `invite` accept.
import { Command } from 'commander'
import { expect, test } from 'vitest'
import { lifetimeOption } from '../../../../src/cli/hosts/token-output.ts'

const HOUR_MS = 3_600_000

function lifetimeOf(...words: string[]): number {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} })
  return command.addOption(lifetimeOption()).parse(words, { from: 'user' }).opts().ttl
}

test('a token lasts for 24 hours by default', () => {
  expect(lifetimeOf()).toBe(24 * HOUR_MS)
})

test.each([
  ['0', 0],
  ['1s', 1000],
  ['90', 90_000],
  ['1h30m', 1.5 * HOUR_MS],
  ['87600h', 87_600 * HOUR_MS],
])('--ttl %s is %d ms', (text, lifetimeMs) => {
  expect(lifetimeOf('--ttl', text)).toBe(lifetimeMs)
})

test.each(['999ms', '0.1ms', '87600h1s'])('--ttl %s is refused with the limits', (text) => {
  expect(() => lifetimeOf('--ttl', text)).toThrow('It must be 0, or from 1s to 87600h.')
})

test.each(['', '-1h', 'never'])('--ttl "%s" does not make a token that never expires', (text) => {
  expect(() => lifetimeOf(`--ttl=${text}`)).toThrow(/It must be /)
})
