// Which peers are reached directly, when that changes, and which peers the tunnel is given.
import { describe, expect, test } from 'vitest'
import { parseIpv6 } from '../../../../dataplane/wire/address.ts'
import { SAFETY_CHECK_MS } from '../../../../src/base/reconciler.ts'
import { DirectRouting } from '../../../../src/daemon/backend/direct-routing.ts'
import { hostUnreadable } from '../../../../src/daemon/backend/host-conditions.ts'
import { nameOf } from '../../../../src/model/lease/lease.ts'
import { type Condition, condition, messageOf } from '../../../../src/model/status/conditions.ts'
import { NO_PATHS, type PeerPath } from '../../../../src/model/status/peer-paths.ts'
import { FakeTunnel, pendingIn, pendingWith } from '../../../support/host/fake-backend.ts'
import { routeTools } from '../../../support/host/fake-route-table.ts'
import { IPV4_NETWORK, localVtep, networkOf } from '../../../support/host/local-vtep.ts'
import { alteredLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'

const LOCAL = localVtep({ networks: [IPV4_NETWORK], directRouting: true })
const NEAR = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02')
const FAR = peerLease('10.244.3.0/24', '198.51.100.3', '02:00:00:00:00:03')
const BEHIND_ROUTER = { gateway: '192.0.2.254' }
const TO_NEAR = '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'

async function node(inner: FakeTunnel = new FakeTunnel(), local = LOCAL) {
  const tools = routeTools()
  tools.table.hops.set('198.51.100.3', BEHIND_ROUTER)
  const routing = new DirectRouting(inner, tools)
  await routing.prepare(local)
  await routing.start(local)
  const paths = () => Object.fromEntries([...routing.report().paths].map(([subnet, { kind }]) => [subnet, kind]))
  const reasonOf = (subnet: string) => routing.report().paths.get(subnet)?.reason
  return { ...tools, routing, inner, paths, reasonOf }
}

describe('with the userspace engine', () => {
  test('a neighbour has a route, a peer behind a router has none, and the engine has both', async () => {
    const { routing, inner, table, paths, reasonOf } = await node()
    expect(await routing.setPeers([NEAR, FAR], 'test')).toBe(1)
    expect(table.lines).toEqual([TO_NEAR])
    expect(inner.subnets).toEqual(['10.244.2.0/24', '10.244.3.0/24'])
    expect(paths()).toEqual({ '10.244.2.0/24': 'direct', '10.244.3.0/24': 'tunnel' })
    expect(reasonOf('10.244.3.0/24')).toEqual(condition('peer-behind-router', '10.244.3.0/24', BEHIND_ROUTER))
  })

  test('a peer that moves behind the router takes the tunnel at once, and a route when it is back', async () => {
    const { routing, table, paths } = await node()
    await routing.setPeers([NEAR], 'test')
    await routing.setPeers([alteredLease(NEAR, { publicIp: FAR.attributes.publicIp })], 'it moved')
    expect([table.lines, paths()]).toEqual([[], { '10.244.2.0/24': 'tunnel' }])
    await routing.setPeers([NEAR], 'it moved back')
    expect([table.lines, paths()]).toEqual([[TO_NEAR], { '10.244.2.0/24': 'direct' }])
  })

  test('a route of this host that changes the path to a peer is noticed, with and without the watch', async () => {
    const { routing, table, changed, clock, paths, log } = await node()
    await routing.setPeers([NEAR, FAR], 'test')
    table.hops.set('192.0.2.2', BEHIND_ROUTER)
    await changed(500)
    expect([table.lines, paths()['10.244.2.0/24']]).toEqual([[], 'tunnel'])
    table.hops.delete('192.0.2.2')
    await clock.advance(SAFETY_CHECK_MS)
    expect([table.lines, paths()['10.244.2.0/24']]).toEqual([[TO_NEAR], 'direct'])
    expect(log.of('peer-path').map(({ fields }) => fields.path)).toEqual(['direct', 'tunnel', 'direct'])
  })

  test.each([
    ['another interface', { dev: 'eth1' }, 'peer-on-other-interface'],
    ['this host', { type: 'local', dev: 'lo' }, 'peer-unroutable'],
    ['nowhere', null, 'peer-unroutable'],
  ] as const)('a peer whose address leads to %s is no neighbour', async (_where, hop, code) => {
    const { routing, table, paths, reasonOf } = await node()
    table.hops.set('192.0.2.2', hop)
    await routing.setPeers([NEAR], 'test')
    expect([table.lines, paths()]).toEqual([[], { '10.244.2.0/24': 'tunnel' }])
    expect(reasonOf('10.244.2.0/24')?.code).toBe(code)
  })

  test('routes that were removed with a link are added again, and no others', async () => {
    const { routing, table, changed } = await node()
    await routing.setPeers([NEAR, FAR], 'test')
    table.routes = []
    await changed(500)
    expect(table.lines).toEqual([TO_NEAR])
  })

  test('a conflicting route is left alone and reported', async () => {
    const { routing, table, paths, reasonOf } = await node()
    table.routes = [{ dst: '10.244.2.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: 'static' }]
    await routing.setPeers([NEAR], 'test')
    expect(table.lines).toEqual(['10.244.2.0/24 via 192.0.2.9 dev eth0 proto static'])
    expect(paths()).toEqual({ '10.244.2.0/24': 'tunnel' })
    const route = '10.244.2.0/24 via 192.0.2.9 dev eth0 proto static'
    expect(reasonOf('10.244.2.0/24')).toEqual(condition('direct-route-conflict', '10.244.2.0/24', { route }))
  })

  test('a conflicting route to a part is reported for a direct peer, and for a peer in the tunnel', async () => {
    const reason = (subnet: string, part: string) => {
      return condition('route-conflict-partial', subnet, { route: `${part} dev eth1 proto static`, others: 0 })
    }
    const inner = new FakeTunnel()
    const ofTunnel: PeerPath = { kind: 'tunnel', reason: reason('10.244.3.0/24', '10.244.3.0/25') }
    inner.reported.paths = new Map([['10.244.3.0/24', ofTunnel]])
    const { routing, table } = await node(inner)
    table.routes = [{ dst: '10.244.2.0/25', dev: 'eth1', protocol: 'static' }]
    await routing.setPeers([NEAR, FAR], 'test')
    expect(Object.fromEntries(routing.report().paths)).toEqual({
      '10.244.2.0/24': { kind: 'direct', reason: reason('10.244.2.0/24', '10.244.2.0/25') },
      '10.244.3.0/24': ofTunnel,
    })
  })

  test('each family has a route: one is deleted without the other, and in the end both are', async () => {
    const networks = [IPV4_NETWORK, networkOf('fd00::/16', 'fd00:1::/64')]
    const { routing, table, reasonOf } = await node(new FakeTunnel(), { ...LOCAL, networks })
    const lease = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:2::/64')
    const dual = alteredLease(lease, { publicIpv6: parseIpv6('2001:db8::2') })
    const to6 = 'fd00:2::/64 via 2001:db8::2 dev eth0 proto 142 metric 1024'
    await routing.setPeers([lease], 'it names no IPv6 address')
    expect(reasonOf('fd00:2::/64')).toEqual(condition('peer-address-missing', 'fd00:2::/64', {}))
    await routing.setPeers([dual], 'test')
    expect(table.lines).toEqual([TO_NEAR, to6])
    table.take()
    await routing.setPeers([withSubnets(dual, nameOf(dual))], 'IPv6 is gone')
    expect(table.lines).toEqual([TO_NEAR])
    expect(table.take()).toEqual(['route delete fd00:2::/64 via 2001:db8::2 dev eth0 proto 142 metric 1024'])
    await routing.setPeers([dual], 'and back')
    await routing.setPeers([], 'all is gone')
    expect(table.lines).toEqual([])
  })
})

describe('with the kernel’s VTEP', () => {
  test('the tunnel is given only the peers that take it', async () => {
    const { routing, inner, table } = await node(new FakeTunnel('kernel'))
    await routing.setPeers([NEAR, FAR], 'test')
    expect([inner.subnets, table.lines]).toEqual([['10.244.3.0/24'], [TO_NEAR]])
  })

  test('the tunnel is programmed before a route is deleted, and the route added before the tunnel loses the peer', async () => {
    const { routing, inner, table, changed } = await node(new FakeTunnel('kernel'))
    await routing.setPeers([NEAR, FAR], 'test')
    const steps: string[] = []
    const setPeers = inner.setPeers.bind(inner)
    inner.setPeers = (peers, cause) => {
      steps.push(`tunnel ${peers.map(nameOf)}`)
      return setPeers(peers, cause)
    }
    const apply = table.apply.bind(table)
    table.apply = (commands) => {
      steps.push(...commands.map((command) => command.split(' ').slice(0, 3).join(' ')))
      return apply(commands)
    }
    table.hops.set('192.0.2.2', BEHIND_ROUTER)
    await changed(500)
    expect(steps.splice(0)).toEqual(['tunnel 10.244.2.0/24,10.244.3.0/24', 'route delete 10.244.2.0/24'])
    table.hops.delete('192.0.2.2')
    await changed(500)
    expect(steps.splice(0)).toEqual(['route add 10.244.2.0/24', 'tunnel 10.244.3.0/24'])
  })

  test('a peer with a conflicting route takes the tunnel', async () => {
    const { routing, inner, table, paths } = await node(new FakeTunnel('kernel'))
    table.routes = [{ dst: '10.244.2.0/24', gateway: '192.0.2.9', dev: 'eth1', protocol: 'static' }]
    await routing.setPeers([NEAR], 'test')
    expect([inner.subnets, paths()]).toEqual([['10.244.2.0/24'], { '10.244.2.0/24': 'tunnel' }])
  })

  test.each([true, false])('a subnet that the VTEP refuses is pending (direct: %s)', async (directRouting) => {
    const inner = new FakeTunnel('kernel')
    const reason = condition('route-conflict', '10.244.3.0/24', { route: '10.244.3.0/24 dev eth1 proto static' })
    inner.reported.paths = pendingWith({ '10.244.3.0/24': reason })
    const { routing } = await node(inner, { ...LOCAL, directRouting })
    await routing.setPeers([NEAR, FAR], 'test')
    expect(pendingIn(routing.report().paths)).toEqual({ '10.244.3.0/24': reason })
    expect(routing.report().paths.get('10.244.2.0/24')?.kind).toBe(directRouting ? 'direct' : undefined)
  })

  test('a peer keeps its route while the tunnel cannot be programmed, which is tried again', async () => {
    const { routing, inner, table, changed, clock, log } = await node(new FakeTunnel('kernel'))
    await routing.setPeers([NEAR], 'test')
    inner.peersFailures.push(new Error('no buffer space'))
    table.hops.set('192.0.2.2', BEHIND_ROUTER)
    await changed(500)
    expect([table.lines, log.of('paths-unchanged').length]).toEqual([[TO_NEAR], 1])
    await clock.advance(1000)
    expect([table.lines, inner.subnets]).toEqual([[], ['10.244.2.0/24']])
  })

  test('an unreadable host is a condition, as one of the tunnel is, and is read again soon', async () => {
    const { routing, inner, table, changed, clock } = await node()
    await routing.setPeers([NEAR], 'test')
    table.broken = true
    await changed(500)
    const cause = (one: Condition) => (one.code === 'host-unreadable' ? one.data.cause : messageOf(one))
    expect(routing.report().conditions.map(cause)).toEqual(['no more memory'])
    Object.assign(table, { broken: false, routes: [] })
    await clock.advance(2000)
    expect([routing.report().conditions, table.lines]).toEqual([[], [TO_NEAR]])
    inner.reported.conditions = [hostUnreadable('device', 'flannel.1', new Error('the log says why'))]
    expect(routing.report().conditions.map(cause)).toEqual(['the log says why'])
  })

  test('a check of a host that has not changed gives the tunnel no peers', async () => {
    const { routing, inner, table, clock } = await node(new FakeTunnel('kernel'))
    await routing.setPeers([NEAR, FAR], 'test')
    const tables = inner.tables.length
    const commands = table.commands.length
    await clock.advance(SAFETY_CHECK_MS)
    expect([inner.tables.length, table.commands.length]).toEqual([tables, commands])
  })
})

describe('routes of an earlier run', () => {
  const LEFT = { dst: '10.244.2.0/24', gateway: '192.0.2.2', dev: 'eth0', protocol: '142' }

  test('are deleted with the first peers when direct routing is off, and nothing is watched', async () => {
    const { routing, table, clock } = await node(new FakeTunnel(), { ...LOCAL, directRouting: false })
    table.routes = [LEFT]
    await routing.setPeers([NEAR], 'test')
    expect([table.lines, routing.report().paths]).toEqual([[], NO_PATHS])
    expect(clock.timers).toBe(0)
  })

  test.each([
    ['could not be read', 'broken'],
    ['could not be deleted', 'frozen'],
  ] as const)('that %s are deleted with a later change, and not read again after that', async (_what, hindrance) => {
    const { routing, table, log } = await node(new FakeTunnel(), { ...LOCAL, directRouting: false })
    table.routes = [LEFT]
    table[hindrance] = true
    expect(await routing.setPeers([NEAR], 'test')).toBe(1)
    expect([table.lines, log.of('routes-unreadable').length]).toEqual([[TO_NEAR], hindrance === 'broken' ? 1 : 0])
    table[hindrance] = false
    await routing.setPeers([NEAR, FAR], 'test')
    expect(table.lines).toEqual([])
    const { reads } = table
    await routing.setPeers([NEAR], 'test')
    expect(table.reads).toBe(reads)
  })

  test('are left alone before the first peers are known', async () => {
    const { table, changed } = await node()
    table.routes = [LEFT]
    await changed(500)
    expect(table.lines).toEqual([TO_NEAR])
  })

  test('stay after a stop that keeps, and are deleted by a stop that removes', async () => {
    const { routing, table, inner } = await node()
    await routing.setPeers([NEAR], 'test')
    await routing.stop('keep')
    expect(table.lines).toEqual([TO_NEAR])
    await routing.stop('remove')
    expect([table.lines, inner.stops]).toEqual([[], ['keep', 'remove']])
  })
})
