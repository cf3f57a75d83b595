// The kernel's ipip device and its routes, as commands. test/guests/ipip.test.ts runs them on a kernel.
import { expect, test } from 'vitest'
import { deviceDifferences, planDevice } from '../../../../../src/daemon/backend/kernel/vtep-device.ts'
import { desiredRows, planProgram, programmable } from '../../../../../src/daemon/backend/kernel/vtep-plan.ts'
import type { LinkInfo } from '../../../../../src/host/ip.ts'
import { IPV4_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'

const SHARED = { encapsulation: 'ipip', deviceName: 'flannel.ipip', vni: 0, port: 0, mac: 0, mtuBytes: 1480 } as const
const LOCAL = localVtep({ ...SHARED, networks: [IPV4_NETWORK] })

function link(data: object = {}, kind = 'ipip'): LinkInfo {
  const info_data = { proto: 'any', remote: 'any', local: '192.0.2.1', ttl: 0, pmtudisc: false, ...data }
  const linkinfo = { info_kind: kind, info_data }
  return { ifindex: 5, ifname: 'flannel.ipip', flags: ['UP'], mtu: 1480, address: '192.0.2.1', linkinfo }
}

test("the device is flannel's, and one that flannel has left only gets the alias", () => {
  const alias = 'link set dev flannel.ipip alias flannelette'
  expect(planDevice(LOCAL, null, true, false)).toEqual([
    'link add flannel.ipip mtu 1480 type ipip local 192.0.2.1 nopmtudisc ttl inherit',
    alias,
  ])
  expect(deviceDifferences(link(), LOCAL, true)).toEqual([])
  expect(planDevice(LOCAL, link(), true, false)).toEqual([alias])
})

test.each([
  [link({ local: '192.0.2.9' }), 'local address 192.0.2.9, wanted 192.0.2.1'],
  [link({ remote: '192.0.2.2' }), 'remote address 192.0.2.2, wanted any'],
  [link({ ttl: 64 }), 'TTL 64, wanted inherit'],
  [link({ pmtudisc: true }), 'DF on all packets true, wanted false'],
  [link({}, 'tun'), 'kind tun, wanted ipip'],
])('a device does not fit (%#)', (found, difference) => {
  expect(deviceDifferences(found, LOCAL, true)).toEqual([difference])
})

test('a peer gets only a route through its host, also for a second lease of that host', () => {
  const { rows, refused } = programmable(desiredRows([hostLease(2), hostLease(2, '10.244.7.0/24')], LOCAL))
  const { neighbors, fdb, routes } = planProgram('flannel.ipip', rows, { neighbors: [], fdb: [], routes: [] })
  expect([refused.size, neighbors, fdb]).toEqual([0, [], []])
  expect(routes.map(({ command }) => command)).toEqual([
    'route add 10.244.2.0/24 via 192.0.2.2 dev flannel.ipip onlink proto 142',
    'route add 10.244.7.0/24 via 192.0.2.2 dev flannel.ipip onlink proto 142',
  ])
})
