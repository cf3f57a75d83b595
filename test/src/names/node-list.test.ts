// Which name each node gets in the stored list.
import { expect, test } from 'vitest'
import { hostsWithoutRoute, namedNodes, nodesSignature } from '../../../src/names/node-list.ts'
import { status } from '../../support/commands/doctor-facts.ts'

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

const subnets = (...numbers: number[]) => numbers.map((number) => ({ subnet: `10.244.${number}.0/24` }))

test.each([
  ['has no lease', listed('two', 2, null), [], [], true],
  ['is left out by the daemon', listed('two', 2), [], [2], true],
  ['has got a lease since the list was read', listed('two', 2, null), [2], [], false],
  ['has a name that is no label', listed('_x', 2), [2], [], false],
  ['has a subnet that a second, unusable lease claims too', listed('two', 2), [2], [2], false],
  ['is not yet known to a daemon that starts', listed('two', 2), [], [], false],
])('the route to a host that %s', (_name, node, peers, leftOut, isMissing) => {
  const hosts = hostsWithoutRoute(namedNodes([node], []), { peers: subnets(...peers), leftOut: subnets(...leftOut) })
  expect([...hosts]).toEqual(isMissing ? ['10.244.2.0'] : [])
})

test.each([
  ['a peer has left and come back', { generation: 6 }, true],
  ['the daemon has restarted', { pid: 2 }, true],
  ['only counters have changed', { counters: {} }, false],
])('whether the list is read again if %s', (_name, change, isRead) => {
  const before = status({ pid: 1, generation: 4 })
  expect(nodesSignature({ ...before, ...change }) !== nodesSignature(before)).toBe(isRead)
})
