// The words by which `remove-node` finds a node.
import { expect, test } from 'vitest'
import { makeLease, parseSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { VACANT_ATTRIBUTES } from '../../../src/model/lease/vacant-lease.ts'
import { findNode, type ListedNode } from '../../../src/setup/node-list.ts'

const lease = makeLease(parseSubnetKey('10.244.233.0-24&fd00:10:244:3::-64')!, VACANT_ATTRIBUTES, null, 1)
const node: ListedNode = { lease, name: 'db2', record: null, admitted: null }

test.each(['DB2', '10.244.233.1/24', 'FD00:10:244:0003::1/64', '10.244.233.1/24,fd00:10:244:3::1/64'])(
  '%s names the node',
  (word) => {
    expect(findNode(word, [node])).toBe(node)
  },
)

test.each(['10.244.233.1/16', '10.244.233.1', '10.244.233.0/24,'])('%s names no node', (word) => {
  expect(findNode(word, [node])).toBeNull()
})
