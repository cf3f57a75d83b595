// Wanted routes compared with the route table: commands that run, routes that stay, routes that are deleted.
import { describe, expect, test } from 'vitest'
import { parseIpv6 } from '../../../../../dataplane/wire/address.ts'
import type { LocalNetwork } from '../../../../../src/daemon/backend/node.ts'
import {
  allCarried,
  type PeerRoute,
  planPeerRoutes,
  routesTo,
} from '../../../../../src/daemon/backend/routes/peer-route-plan.ts'
import type { RouteInfo } from '../../../../../src/host/ip.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'
import { alteredLease, peerLease } from '../../../../support/host/peer-lease.ts'

const WANTED: PeerRoute = { subnet: '10.244.2.0/24', gateway: '192.0.2.2', device: 'eth0' }
const WANTED6: PeerRoute = { subnet: 'fd00:2::/64', gateway: '2001:db8::2', device: 'eth0' }
const OURS: RouteInfo = { dst: WANTED.subnet, gateway: WANTED.gateway, dev: 'eth0', protocol: '142' }
const OURS6: RouteInfo = { dst: WANTED6.subnet, gateway: WANTED6.gateway, dev: 'eth0', protocol: '142', metric: 1024 }

function plan(wanted: readonly PeerRoute[], ...present: RouteInfo[]) {
  const { steps, removals } = planPeerRoutes(wanted, present, ({ dev }) => dev !== 'flannel.1')
  return { steps: [...steps.values()], removals }
}

const run = (command: string, instead: string | null = null) => ({ kind: 'run', command, instead })

describe('a wanted route', () => {
  test.each([
    [WANTED, OURS],
    [WANTED6, OURS6],
  ])('that is there needs no command', (wanted, ours) => {
    expect(plan([wanted], ours)).toEqual({ steps: [{ kind: 'none' }], removals: [] })
  })

  test.each([
    [WANTED, 'route add 10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'],
    [WANTED6, 'route add fd00:2::/64 via 2001:db8::2 dev eth0 proto 142'],
  ])('that is missing is added, and replaces no route', (wanted, command) => {
    expect(plan([wanted])).toEqual({ steps: [run(command)], removals: [] })
  })

  test.each([
    ['gateway', { gateway: '192.0.2.9' }, 'via 192.0.2.9 dev eth0'],
    ['device', { dev: 'eth1' }, 'via 192.0.2.2 dev eth1'],
  ])('takes the place of one of ours with another %s', (_what, change, words) => {
    const command = 'route replace 10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'
    expect(plan([WANTED], { ...OURS, ...change })).toEqual({
      steps: [run(command, `route delete 10.244.2.0/24 ${words} proto 142`)],
      removals: [],
    })
  })

  test('replaces the daemon’s route into the tunnel', () => {
    const overlay = { dst: WANTED.subnet, gateway: '10.244.2.0', dev: 'flannel.1', protocol: '142' }
    expect(plan([WANTED], overlay).steps[0]).toMatchObject({ command: expect.stringMatching(/^route replace/) })
  })

  test('replaces the daemon’s route with another metric', () => {
    const command = 'route delete 10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142 metric 50'
    expect(plan([WANTED], OURS, { ...OURS, metric: 50 })).toEqual({ steps: [{ kind: 'none' }], removals: [command] })
  })
})

describe('a route of another process', () => {
  const foreign = { ...OURS, protocol: 'static' }

  test('with the same gateway and device is used', () => {
    expect(plan([WANTED], foreign)).toEqual({ steps: [{ kind: 'served' }], removals: [] })
  })

  test.each([
    ['gateway', { gateway: '192.0.2.9' }, '10.244.2.0/24 via 192.0.2.9 dev eth0 proto static'],
    ['device', { dev: 'eth1' }, '10.244.2.0/24 via 192.0.2.2 dev eth1 proto static'],
    ['type', { type: 'unreachable', gateway: undefined }, 'unreachable 10.244.2.0/24 dev eth0 proto static'],
  ])('with another %s conflicts, is named, and left alone', (_what, change, route) => {
    const rival = { ...foreign, ...change } as RouteInfo
    expect(plan([WANTED], rival)).toEqual({ steps: [{ kind: 'blocked', route }], removals: [] })
  })

  test('with a higher metric does not conflict', () => {
    expect(plan([WANTED], { ...foreign, gateway: '192.0.2.9', metric: 100 }).steps[0]).toMatchObject({ kind: 'run' })
  })

  test('of IPv6 with a lower metric than the daemon’s hides it', () => {
    const hiding = { ...OURS6, protocol: 'static', gateway: '2001:db8::9', metric: 512 }
    const { steps, removals } = plan([WANTED6], hiding, OURS6)
    expect(steps[0]).toMatchObject({ kind: 'blocked' })
    expect(removals).toEqual(['route delete fd00:2::/64 via 2001:db8::2 dev eth0 proto 142 metric 1024'])
  })
})

describe('an unwanted route', () => {
  test('is deleted if it is the daemon’s, on any device', () => {
    expect(plan([], OURS, { ...OURS6, dev: 'eth1' }).removals).toEqual([
      'route delete 10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142',
      'route delete fd00:2::/64 via 2001:db8::2 dev eth1 proto 142 metric 1024',
    ])
  })

  test.each([
    ['of another protocol', { protocol: 'static' }],
    ['into the tunnel', { dev: 'flannel.1' }],
    ['a blackhole', { type: 'blackhole' }],
  ])('stays: %s', (_what, change) => {
    expect(plan([], { ...OURS, ...change }).removals).toEqual([])
  })
})

test('a lease has a route to each subnet of whose family the peer has an address', () => {
  const lease = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:2::/64')
  const node = localVtep()
  expect(routesTo(lease, node)).toEqual([WANTED])
  const dual = alteredLease(lease, { publicIpv6: parseIpv6('2001:db8::2') })
  expect(routesTo(dual, node)).toEqual([WANTED, WANTED6])
  expect(routesTo(dual, localVtep({ networks: [IPV4_NETWORK] }))).toEqual([WANTED])
})

test('the pending subnets of all peers are those of the carried families', () => {
  const gone = condition('device-lost', 'flannel.1', {})
  const peers = [peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:0:0:2::/64')]
  const subnets = (...networks: LocalNetwork[]) => [...allCarried(peers, { networks }, gone)]
  const pending = { kind: 'none', reason: gone }
  expect(subnets(IPV4_NETWORK)).toEqual([['10.244.2.0/24', pending]])
  expect(subnets(IPV4_NETWORK, IPV6_NETWORK)).toEqual([
    ['10.244.2.0/24', pending],
    ['fd00:0:0:2::/64', pending],
  ])
})

describe.each([
  [WANTED, OURS, '192.0.2.9', ''],
  [WANTED6, OURS6, '2001:db8::9', ' metric 1024'],
])('a route with the tag of flanneld', (wanted, ours, otherGateway, metric) => {
  const left = { ...ours, protocol: '77' }
  const replacement = `route replace ${wanted.subnet} via ${wanted.gateway} dev eth0 proto 142`
  const deletion = (gateway: string) => `route delete ${wanted.subnet} via ${gateway} dev eth0 proto 77${metric}`

  test('gets our tag', () => {
    expect(plan([wanted], left)).toEqual({ steps: [run(replacement)], removals: [] })
  })

  test('follows a peer that has moved', () => {
    const steps = [run(replacement, deletion(otherGateway))]
    expect(plan([wanted], { ...left, gateway: otherGateway })).toEqual({ steps, removals: [] })
  })

  test('is deleted without a lease', () => {
    expect(plan([], left).removals).toEqual([deletion(wanted.gateway)])
  })
})
