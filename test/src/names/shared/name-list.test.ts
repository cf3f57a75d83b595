// What a host takes from the list of a peer.
import { deflateRawSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { parseIpPrefix } from '../../../../dataplane/index.ts'
import { formatList, MAX_LIST_BYTES, type NameList, parseList } from '../../../../src/names/shared/name-list.ts'

const SUBNET = parseIpPrefix('10.244.16.0/20')!
const listOf = (value: unknown) => parseList(deflateRawSync(JSON.stringify(value)), SUBNET)

test('a list of 2,000 containers with random names fits, and arrives unchanged', () => {
  const claim = (index: number) => ({ isHeld: true, addresses: [`10.244.${17 + (index >> 8)}.${index & 255}`] })
  const claims = new Map(Array.from({ length: 2000 }, (_, index) => [crypto.randomUUID(), claim(index)]))
  const list: NameList = { version: 'a1', claims, owners: new Map([['constructor', '10.244.32.0']]) }
  expect(formatList(list).length).toBeLessThan(MAX_LIST_BYTES)
  expect(parseList(formatList(list), SUBNET)).toEqual(list)
})

test('a peer cannot lead a name outside its subnet, or pass text to the rules', () => {
  const addresses = ['10.244.16.2', '10.244.1.2', '192.168.1.1', '10.244.16.3; flush ruleset', '::1', 7, {}]
  const claims = { db: { isHeld: true, addresses }, 'a b': {}, 'a.b.c': {}, Web: {}, cache: 'held' }
  expect(listOf({ version: 'a1', claims, owners: { db: 'one' } })).toEqual({
    version: 'a1',
    claims: new Map([['db', { isHeld: true, addresses: ['10.244.16.2'] }]]),
    owners: new Map(),
  })
})

test('other data are no list', () => {
  expect(parseList(Buffer.from('text'), SUBNET)).toBeNull()
  expect(listOf([])).toBeNull()
  expect(listOf({ version: 'a.b' })).toBeNull()
  expect(listOf({ version: 'a1', padding: ' '.repeat(2 ** 22) })).toBeNull()
})
