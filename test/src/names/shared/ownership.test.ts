// Which host has a name.
import { expect, test } from 'vitest'
import { chooseOwners } from '../../../../src/names/shared/ownership.ts'

test.each<[string, Record<string, boolean>, string | undefined, string | undefined]>([
  ['the host that holds it', { a: false, b: true }, undefined, 'b'],
  ['the host that has taken it over', { b: true }, 'a', 'b'],
  ['no host before one has taken it', { a: false }, undefined, undefined],
  ['neither of two hosts that wait', { a: false, b: false }, 'c', undefined],
  ['its previous owner, which has lost its file', { a: false, b: false }, 'b', 'b'],
  ['the previous one of two holders', { a: true, b: true }, 'b', 'b'],
  ['neither of two holders, for a host that has known neither', { a: true, b: true }, undefined, undefined],
])('a name belongs to %s', (_, holds, previous, expected) => {
  const hosts = Object.entries(holds).map(
    ([host, isHeld]) => [host, new Map([['db', { isHeld, addresses: [] }]])] as const,
  )
  const { owners } = chooseOwners(new Map(hosts), new Map(previous === undefined ? [] : [['db', previous]]))
  expect(owners.get('db')).toBe(expected)
})
