// Which tables and chains of iptables `leave` deletes.
import { expect, test } from 'vitest'
import { emptyBuiltIns, type NftObject } from '../../../../src/setup/changes/netfilter.ts'

const table = (name: string): NftObject => ({ table: { family: 'ip', name } })
const chain = (table: string, name: string, policy = 'accept'): NftObject => ({
  chain: { family: 'ip', table, name, policy },
})
const FORWARD = [table('filter'), chain('filter', 'FORWARD')]

test('new and empty ones go', () => {
  expect(emptyBuiltIns(FORWARD, [])).toEqual(['delete chain ip filter FORWARD', 'delete table ip filter'])
  expect(emptyBuiltIns(FORWARD, ['ip filter'])).toEqual(['delete chain ip filter FORWARD'])
})

test.each<[string, NftObject[], string[]]>([
  ['were there before', FORWARD, ['ip filter', 'ip filter FORWARD']],
  ['have a rule', [...FORWARD, { rule: { family: 'ip', table: 'filter', chain: 'FORWARD' } }], []],
  ['drop by their policy', [table('filter'), chain('filter', 'FORWARD', 'drop')], []],
  ['have a set or another chain', [table('nat'), chain('nat', 'DOCKER'), { set: { family: 'ip', table: 'nat' } }], []],
  ['belong to another program', [table('wall'), chain('wall', 'FORWARD')], []],
])('those stay that %s', (_, objects, before) => {
  expect(emptyBuiltIns(objects, before)).toEqual([])
})
