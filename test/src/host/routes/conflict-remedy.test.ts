// No remedy for a conflicting route may cut off the network of an interface.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { conflictRemedy } from '../../../../src/host/routes/conflict-remedy.ts'

test.each([
  ['172.17.0.0/16 dev docker0 proto kernel', '"bip"'],
  ['172.18.0.0/16 dev br-1a2b3c4d5e6f proto kernel', 'default-address-pools'],
  ['172.20.0.0/24 dev eth1 proto kernel metric 100', 'Give eth1 an address'],
  ['172.20.0.0/24 dev eth1 proto dhcp metric 100', 'Give eth1 an address'],
  ['fd00:10:244:2::/64 dev eth1 proto ra metric 100', 'Give eth1 an address'],
])('the route %s stays, and its address moves', (route, advice) => {
  const text = remedyText(conflictRemedy(route))
  expect(text).toContain(advice)
  expect(text).not.toContain('delete')
})

test.each([
  '10.244.2.0/24 dev docker0 proto static',
  '10.244.2.0/24 via 192.0.2.1 dev eth0 proto dhcp',
  'blackhole 10.244.2.0/24',
])('the route %s is deleted', (route) => {
  expect(remedyText(conflictRemedy(route))).toContain(`ip route delete ${route}`)
})
