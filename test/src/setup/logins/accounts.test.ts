// The rights of a host on each kind of key. test/netns/store/ shows that etcd enforces them.
import { expect, test } from 'vitest'
import { type Grant, NETWORK_READS } from '../../../../src/setup/logins/accounts.ts'
import { hostGrants, newHostRecord } from '../../../../src/setup/logins/host-record.ts'
import { prefixes } from '../../../support/host/peer-lease.ts'

const HOST = newHostRecord({ name: 'db1', subnets: prefixes('10.244.1.0/24', 'fd00:1::/64'), nonce: 'n', key: 'a2V5' })

function rightOn(key: string, grants: readonly Grant[]): string {
  const fitting = grants.filter(([, { from, to }]) => (to === null ? key === from : from <= key && key < to))
  if (fitting.length === 0) return 'none'
  return fitting.some(([type]) => type === 'Readwrite') ? 'write' : 'read'
}

test.each([
  ['/coreos.com/network/config', 'read'],
  ['/coreos.com/network/config-undo', 'none'],
  ['/coreos.com/network/subnets/10.244.1.0-24', 'write'],
  ['/coreos.com/network/subnets/10.244.1.0-24&fd00:1::-64', 'write'],
  ['/coreos.com/network/subnets/10.244.1.0-24&fd00:2::-64', 'read'],
  ['/coreos.com/network/subnets/10.244.2.0-24', 'read'],
  ['/coreos.com/network/names/10.244.1.0-24', 'write'],
  ['/coreos.com/network/names/10.244.2.0-24', 'read'],
  ['/flannelette/hosts/db1', 'read'],
  ['/flannelette/last-holders/10.244.1.0-24', 'read'],
  ['/flannelette/members/1f', 'read'],
  ['/flannelette/members/trust', 'read'],
  ['/flannelette/tokens/1f', 'none'],
  ['/flannelette/node-password', 'none'],
])('the right of a host on %s is: %s', (key, right) => {
  expect(rightOn(key, [...NETWORK_READS, ...hostGrants(HOST)])).toBe(right)
})

test('the role that hosts and tokens share writes nothing', () => {
  expect(new Set(NETWORK_READS.map(([type]) => type))).toEqual(new Set(['Read']))
})
