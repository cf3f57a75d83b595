// Routes to peers in a table that other processes change as well.
import { describe, expect, test } from 'vitest'
import { parsePrefix } from '../../../../../dataplane/wire/prefix.ts'
import type { PeerRoute } from '../../../../../src/daemon/backend/routes/peer-route-plan.ts'
import { PeerRoutes, type PeerRoutesOptions } from '../../../../../src/daemon/backend/routes/peer-routes.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { FakeRouteTable } from '../../../../support/host/fake-route-table.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

function route(host: number, gateway = `192.0.2.${host}`): PeerRoute {
  return { subnet: `10.244.${host}.0/24`, gateway, device: 'eth0' }
}

const V6: PeerRoute = { subnet: 'fd00:2::/64', gateway: '2001:db8::2', device: 'eth0' }
const TUNNEL = { device: 'flannel.1', logsConflicts: false }

function peerRoutes(more: Partial<PeerRoutesOptions> = {}) {
  const table = new FakeRouteTable()
  const log = new RecordingLog()
  const networks = [parsePrefix('10.244.0.0/16')!]
  return { table, log, routes: new PeerRoutes({ table, log, networks, ...more }) }
}

const inForce = (routes: PeerRoutes) => [...routes.paths.values()].map(({ kind }) => kind === 'direct')

describe('routes to peers', () => {
  test('are added in one pass, and a second pass runs nothing', async () => {
    const { table, routes } = peerRoutes()
    await routes.keep([route(2), V6])
    expect(table.lines).toEqual([
      '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142',
      'fd00:2::/64 via 2001:db8::2 dev eth0 proto 142 metric 1024',
    ])
    table.take()
    await routes.keep([route(2), V6])
    expect(table.take()).toEqual([])
  })

  test('that another process deleted or changed are restored, logged and counted', async () => {
    const { table, routes, log } = peerRoutes()
    await routes.keep([route(2), route(3)])
    table.routes = [{ dst: '10.244.3.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: '142' }]
    await routes.keep([route(2), route(3)])
    expect([...table.lines].sort()).toEqual([
      '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142',
      '10.244.3.0/24 via 192.0.2.3 dev eth0 proto 142',
    ])
    expect([routes.restored, log.of('route-restored').length]).toEqual([2, 2])
  })

  test('follow a peer to its new address, which is not a repair', async () => {
    const { table, routes } = peerRoutes()
    await routes.keep([route(2)])
    await routes.keep([route(2, '192.0.2.7')])
    expect(table.lines).toEqual(['10.244.2.0/24 via 192.0.2.7 dev eth0 proto 142'])
    expect(routes.restored).toBe(0)
  })

  test('are deleted with their peer, one family without the other', async () => {
    const { table, routes } = peerRoutes()
    await routes.keep([route(2), V6])
    await routes.keep([route(2)])
    expect(table.lines).toEqual(['10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142'])
    await routes.keep([])
    expect(table.lines).toEqual([])
  })

  test('with a gateway that is not a neighbour are pending, and delay no other route', async () => {
    const { table, routes, log } = peerRoutes()
    table.hops.set('192.0.2.2', null)
    await routes.keep([route(2), route(3)])
    await routes.keep([route(2), route(3)])
    expect(inForce(routes)).toEqual([false, true])
    const data = { gateway: '192.0.2.2', device: 'eth0', cause: 'Nexthop has invalid gateway.' }
    expect(routes.paths.get('10.244.2.0/24')?.reason).toEqual(condition('neighbour-missing', '10.244.2.0/24', data))
    expect(log.of('peer-pending')).toHaveLength(1)
    table.hops.delete('192.0.2.2')
    await routes.keep([route(2), route(3)])
    expect(inForce(routes)).toEqual([true, true])
    expect(log.of('peer-programmed')).toHaveLength(1)
  })

  test('to the previous address of a peer are deleted when there is none to the new one', async () => {
    const { table, routes } = peerRoutes()
    await routes.keep([route(2)])
    table.hops.set('198.51.100.2', { gateway: '192.0.2.254' })
    await routes.keep([route(2, '198.51.100.2')])
    expect([table.lines, inForce(routes)]).toEqual([[], [false]])
  })

  test('leave a conflicting route alone, and are added when it is gone', async () => {
    const { table, routes } = peerRoutes()
    const foreign = { dst: '10.244.2.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: 'static' }
    table.routes = [foreign]
    await routes.keep([route(2)])
    expect(table.take()).toEqual([])
    const shown = '10.244.2.0/24 via 192.0.2.9 dev eth0 proto static'
    expect(routes.paths.get('10.244.2.0/24')).toEqual({
      kind: 'none',
      reason: condition('route-conflict', '10.244.2.0/24', { route: shown }),
    })
    table.routes = []
    await routes.keep([route(2)])
    expect(inForce(routes)).toEqual([true])
  })

  test('of which a conflicting route takes a part are not logged where the tunnel logs them', async () => {
    const { table, routes, log } = peerRoutes({ tunnel: { ...TUNNEL, logsConflicts: true } })
    table.routes = [{ dst: '10.244.2.128/25', dev: 'eth1', protocol: 'static' }]
    await routes.keep([route(2)])
    const reason = routes.paths.get('10.244.2.0/24')?.reason
    expect([reason?.code, log.of('foreign-route')]).toEqual(['route-conflict-partial', []])
  })

  test('of which a conflicting route takes a part are in force, and logged once when it is there and once when it is gone', async () => {
    const { table, routes, log } = peerRoutes()
    table.routes = [{ dst: '10.244.2.128/25', dev: 'eth1', protocol: 'static' }]
    await routes.keep([route(2), route(3)])
    await routes.keep([route(2), route(3)])
    const data = { route: '10.244.2.128/25 dev eth1 proto static', others: 0 }
    expect([...routes.paths.values()]).toEqual([
      { kind: 'direct', reason: condition('route-conflict-partial', '10.244.2.0/24', data) },
      { kind: 'direct', reason: null },
    ])
    expect(log.lines.map(({ event }) => event)).toEqual(['foreign-route'])
    table.routes = table.routes.slice(1)
    await routes.keep([route(2), route(3)])
    expect([routes.paths.get('10.244.2.0/24')?.reason, log.of('foreign-route-gone').length]).toEqual([null, 1])
  })

  test('that cannot be added beside a tunnel leave their peers in it, with the reason', async () => {
    const { table, routes, log } = peerRoutes({ tunnel: TUNNEL })
    table.routes = [{ dst: '10.244.2.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: 'static' }]
    table.hops.set('192.0.2.3', null)
    await routes.keep([route(2), route(3)])
    const data = { route: '10.244.2.0/24 via 192.0.2.9 dev eth0 proto static' }
    const cause = '192.0.2.3 is not on the link of eth0 (Nexthop has invalid gateway.)'
    expect([...routes.paths.values()].map(({ reason }) => reason)).toEqual([
      condition('direct-route-conflict', '10.244.2.0/24', data),
      condition('direct-route-refused', '10.244.3.0/24', { cause }),
    ])
    expect(log.lines.map(({ event }) => event)).toEqual(['foreign-route', 'direct-route-refused'])
  })

  test('whose peer leaves while it is pending are not logged as programmed', async () => {
    const { table, routes, log } = peerRoutes()
    table.hops.set('192.0.2.2', null)
    await routes.keep([route(2)])
    await routes.keep([])
    expect(log.lines.map(({ event }) => event)).toEqual(['peer-pending'])
  })

  test('are believed to be there while they cannot be read', async () => {
    const { table, routes, log } = peerRoutes()
    await routes.keep([route(2)])
    table.broken = true
    await routes.keep([route(2), route(3)])
    expect(inForce(routes)).toEqual([true, false])
    expect(routes.paths.get('10.244.3.0/24')?.reason?.code).toBe('peer-not-programmed')
    expect(log.of('routes-unreadable')).toHaveLength(1)
  })

  test('are all removed at the end, and no other routes', async () => {
    const { table, routes } = peerRoutes({ tunnel: TUNNEL })
    await routes.keep([route(2), V6])
    const others = [
      { dst: '10.244.0.0/16', dev: 'flannel.1', protocol: '142' },
      { dst: '10.244.9.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: 'static' },
    ]
    table.routes.push(...others)
    await routes.remove()
    expect(table.routes).toEqual(others)
  })
})
