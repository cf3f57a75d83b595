// Which name each node gets in the stored list.
import { expect, test } from 'vitest'
import { hostsWithoutLease, namedNodes } from '../../../src/names/node-list.ts'

const listed = (name: string | null, number: number, address: string | null = `192.0.2.${number}`) => {
  return { name, address, subnet: `10.244.${number}.0/24`, isThisHost: false, hasInvitation: false }
}
const LAST = [{ name: 'two', address: '10.244.2.0' }]

test.each([
  ['the first label of its name', [listed('Two.example.org', 2)], ['two 10.244.2.0']],
  [
    'none without a lease, or with a name that is no label',
    [listed('two', 2, null), listed('_x', 3)],
    ['null 10.244.2.0', 'null 10.244.3.0'],
  ],
  [
    'its last name while it has none in the store',
    [listed(null, 2), listed(null, 3)],
    ['two 10.244.2.0', 'null 10.244.3.0'],
  ],
  [
    'none if another node has its last name',
    [listed(null, 2), listed('two', 3)],
    ['null 10.244.2.0', 'two 10.244.3.0'],
  ],
])('a node gets %s', (_name, nodes, expected) => {
  expect(namedNodes(nodes, LAST).map(({ name, address }) => `${name} ${address}`)).toEqual(expected)
})

test('a host lacks a lease if neither the list nor the daemon knows of one', () => {
  const nodes = namedNodes([listed('two', 2), listed('three', 3, null), listed('four', 4, null), listed('_x', 5)], [])
  const peers = [{ subnet: '10.244.4.0/24' }, { subnet: '10.244.5.0/24' }]
  expect(hostsWithoutLease(nodes, peers)).toEqual(new Set(['10.244.3.0']))
})
