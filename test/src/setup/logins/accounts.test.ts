// The rights of each role on each kind of key. test/netns/store/ shows that etcd enforces them.
import { expect, test } from 'vitest'
import { GRANTS } from '../../../../src/setup/logins/accounts.ts'

/** Returns the roles with a grant of one of these types on the key. */
function rolesWith(types: readonly string[], key: string): string[] {
  const roles = Object.entries(GRANTS).filter(([, grants]) =>
    grants.some(
      ([type, { from, to }]) => types.includes(type) && (to === null ? key === from : from <= key && key < to),
    ),
  )
  return roles.map(([role]) => role)
}

test.each([
  ['/coreos.com/network/config', ['node', 'invited'], []],
  ['/coreos.com/network/config-undo', [], []],
  ['/coreos.com/network/subnets/10.244.1.0-24', ['node', 'invited'], ['node']],
  ['/coreos.com/network/names/192.0.2.1', ['node', 'invited'], ['node']],
  ['/flannelette/hosts/db1', ['node', 'invited'], []],
  ['/flannelette/last-holders/10.244.1.0-24', ['node', 'invited'], []],
  ['/flannelette/members/1f', ['node', 'invited'], []],
  ['/flannelette/certificate-requests/1f', [], []],
  ['/flannelette/node-password', ['join'], []],
])('apart from root, %s is read by %j and written by %j', (key, readers, writers) => {
  expect(rolesWith(['Read', 'Readwrite'], key)).toEqual(readers)
  expect(rolesWith(['Readwrite'], key)).toEqual(writers)
})
