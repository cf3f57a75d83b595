// Two backends as one: they start together or not at all, each follows its underlay address, and their reports are merged.
import { describe, expect, test } from 'vitest'
import { hostUnreadable } from '../../../../src/daemon/backend/host-conditions.ts'
import { PerTunnel } from '../../../../src/daemon/backend/per-tunnel.ts'
import { condition, messageOf } from '../../../../src/model/status/conditions.ts'
import { ip6 } from '../../../support/engine/packets.ts'
import { FakeTunnel } from '../../../support/host/fake-backend.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localNodeWith, localVtep } from '../../../support/host/local-vtep.ts'
import { dualLease } from '../../../support/host/peer-lease.ts'

const OVER_IPV4 = { deviceName: 'flannel.1', mac: 4, networks: [IPV4_NETWORK] }
const OVER_IPV6 = {
  deviceName: 'flannel-v6.1',
  underlayAddress: ip6('2001:db8::1'),
  mtuBytes: 1430,
  mac: 6,
  networks: [IPV6_NETWORK],
}
const DUAL = localNodeWith(OVER_IPV4, OVER_IPV6)
/** The node as each backend is given it. */
const IPV4 = localVtep(OVER_IPV4)
const IPV6 = localVtep(OVER_IPV6)

const BOTH = [
  { ...IPV4, otherAddress: IPV6.underlayAddress },
  { ...IPV6, otherAddress: IPV4.underlayAddress },
]

async function running() {
  const first = new FakeTunnel()
  const second = new FakeTunnel()
  const parts = [first, second]
  const whole = new PerTunnel([first, second])
  await whole.prepare(DUAL)
  await whole.start(DUAL)
  return { whole, parts, first, second }
}

test('each has its family, device and address, and of the other only the address', async () => {
  const { parts } = await running()
  expect(parts.map(({ local }) => local)).toEqual(BOTH)
  expect(parts.map(({ plan }) => plan)).toEqual(BOTH)
})

test.each([OVER_IPV4, OVER_IPV6])('$deviceName can be the only tunnel', async (tunnel) => {
  const only = new FakeTunnel()
  await new PerTunnel([only]).start(localNodeWith(tunnel))
  expect(only.local).toEqual(localVtep(tunnel))
})

describe('a start', () => {
  test('that cannot be prepared for IPv6 closes IPv4', async () => {
    const parts = [new FakeTunnel(), new FakeTunnel()] as const
    const whole = new PerTunnel(parts)
    parts[1].prepareFailures.push(new Error('the port is taken'))
    await expect(whole.prepare(DUAL)).rejects.toThrow('the port is taken')
    expect(parts[0].stops).toEqual(['keep'])
  })

  test('that fails for IPv6 removes IPv4', async () => {
    const parts = [new FakeTunnel(), new FakeTunnel()] as const
    const whole = new PerTunnel(parts)
    await whole.prepare(DUAL)
    parts[1].startFailures.push(new Error('no device'))
    await expect(whole.start(DUAL)).rejects.toThrow('no device')
    expect(parts.map(({ stops }) => stops)).toEqual([['remove'], ['keep']])
  })
})

describe('a change of the underlay', () => {
  test('of one address reaches the backend of that family only: the other gets the node that it has', async () => {
    const { whole, first, second } = await running()
    const moved = localNodeWith(OVER_IPV4, { ...OVER_IPV6, underlayAddress: ip6('2001:db8::9') })
    await whole.update(moved)
    expect([first.local, second.local?.underlayAddress]).toEqual([
      { ...IPV4, otherAddress: ip6('2001:db8::9') },
      ip6('2001:db8::9'),
    ])
  })

  test('of the interface moves both', async () => {
    const { whole, parts } = await running()
    await whole.update({ ...DUAL, underlayInterface: 'eth1' })
    expect(parts.map(({ local }) => local?.underlayInterface)).toEqual(['eth1', 'eth1'])
  })

  test('that fails in one backend is repeated by the next call', async () => {
    const { whole, first, second } = await running()
    first.updateFailures.push(new Error('not now'))
    const moved = { ...DUAL, underlayInterface: 'eth1' }
    await expect(whole.update(moved)).rejects.toThrow('not now')
    expect([first.local?.underlayInterface, second.local?.underlayInterface]).toEqual(['eth0', 'eth1'])
    await whole.update(moved)
    expect(first.local?.underlayInterface).toBe('eth1')
  })

  test('of the MTU gives each its own', async () => {
    const { whole, parts } = await running()
    await whole.update(localNodeWith({ ...OVER_IPV4, mtuBytes: 1350 }, { ...OVER_IPV6, mtuBytes: 1330 }))
    expect(parts.map(({ local }) => local?.mtuBytes)).toEqual([1350, 1330])
  })
})

describe('peers', () => {
  test('are given to both', async () => {
    const { whole, parts } = await running()
    expect(await whole.setPeers([dualLease(2)], 'a test')).toBe(1)
    expect(parts.map(({ subnets }) => subnets)).toEqual([['10.244.2.0/24'], ['10.244.2.0/24']])
  })

  test('that one refuses are given to the other', async () => {
    const { whole, first, second } = await running()
    first.peersFailures.push(new Error('no'))
    await expect(whole.setPeers([dualLease(2)], 'a test')).rejects.toThrow('no')
    expect(second.subnets).toEqual(['10.244.2.0/24'])
  })
})

describe('the report', () => {
  test('has the sums of the counters, and the restarts of both', async () => {
    const { whole } = await running()
    expect(whole.report().counters()).toEqual({ 'outbound.packets.read': 14 })
    expect(whole.report().workerRestarts).toEqual([0, 2, 0, 2])
  })

  test('has the conditions of IPv4 before those of IPv6, which name its address', async () => {
    const { whole, first, second } = await running()
    expect(whole.report().conditions).toEqual([])
    second.reported.conditions = [
      condition('underlay-gone', '2001:db8::1', { interface: 'eth0', address: '2001:db8::1' }),
    ]
    const ofIpv6 = 'eth0 is down or has lost its address 2001:db8::1'
    expect(whole.report().conditions.map(messageOf)).toEqual([ofIpv6])
    first.reported.conditions = [condition('device-lost', 'flannel.1', {})]
    expect(whole.report().conditions.map(messageOf)).toEqual(['the overlay device flannel.1 is gone', ofIpv6])
    first.reported.conditions = [hostUnreadable('device', 'flannel.1', new Error('no program'))]
    second.reported.conditions = [hostUnreadable('device', 'flannel-v6.1', new Error('no program'))]
    expect(whole.report().conditions).toEqual([...first.reported.conditions, ...second.reported.conditions])
  })
})

test('a stop stops both', async () => {
  const { whole, parts } = await running()
  await whole.stop('remove')
  expect(parts.map(({ stops }) => stops)).toEqual([['remove'], ['remove']])
})
