// A command that fails names the characters that came with a pasted value.
import { expect, test } from 'vitest'
import { findStrayCharacter } from '../../../src/cli/stray-characters.ts'
import { main } from '../../../src/main.ts'

test.each([
  [['version\r'], 'word 1 after "flannelette" ends with a carriage return'],
  [['status', '--timeout', '5s\r'], 'word 3 after "flannelette" ends with a carriage return'],
  [['config', 'show', '--workers', '2 '], 'ends with a blank'],
  [['config', 'show', '--workers\u00a02'], 'no-break'],
  [['config', 'show', '\u2013ip-masq'], 'typographic dash'],
  [['config', 'show', '--dataplane=\u201ckernel\u201d'], 'typographic quotes'],
  [['config', 'show', '--ip-masq', '#', 'NAT'], 'begins a comment only'],
  [['config', 'show', '--ip-masq#', 'NAT'], 'begins a comment only'],
])('%j', async (argv, cause) => {
  const lines: string[] = []
  expect(await main(argv, { out: () => {}, err: (line) => void lines.push(line) })).toBe(2)
  expect(lines).toEqual([expect.stringContaining(cause)])
})

test('a variable is named without its value', () => {
  const clause = findStrayCharacter(['run'], { FLANNELETTE_ETCD_PASSWORD: 'hunter2 ' })
  expect(clause).toBe('FLANNELETTE_ETCD_PASSWORD begins or ends with a blank')
})

test('the words and variables of other programs are left alone', () => {
  expect(findStrayCharacter(['lab', 'exec', 'host1', '--', 'echo', 'a '], { PS1: '# ' })).toBeNull()
})
