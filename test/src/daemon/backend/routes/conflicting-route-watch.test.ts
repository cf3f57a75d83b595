// Routes that conflict with the one of the userspace dataplane: how they are reported, and when a check runs a program.
import { describe, expect, test, vi } from 'vitest'
import { maskOf } from '../../../../../dataplane/wire/prefix.ts'
import type { IpFamily } from '../../../../../src/base/ip-family.ts'
import { ConflictingRouteWatch } from '../../../../../src/daemon/backend/routes/conflicting-route-watch.ts'
import type { RouteInfo } from '../../../../../src/host/ip.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { NO_PATHS } from '../../../../../src/model/status/peer-paths.ts'
import { ip } from '../../../../support/engine/packets.ts'
import { pendingIn } from '../../../../support/host/fake-backend.ts'
import { FakeRouteTable } from '../../../../support/host/fake-route-table.ts'
import { localVtep, networkOf } from '../../../../support/host/local-vtep.ts'
import { peerLease, prefixes } from '../../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

const LOCAL = localVtep({
  networks: [networkOf('10.244.0.0/16', '10.244.1.0/24'), networkOf('fd00::/16', 'fd00:1::/64')],
})
const PEERS = [
  peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:2::/64'),
  peerLease('10.244.3.0/24', '192.0.2.3', '02:00:00:00:00:03'),
]
const OURS: RouteInfo = { dst: '10.244.0.0/16', dev: 'flannel.1' }
const PART: RouteInfo = { dst: '10.244.2.128/25', dev: 'eth0', protocol: 'static' }

/** As the kernel lists them (proc(5)), without routing protocols. */
function listed(routes: readonly RouteInfo[], family: IpFamily, uses = 1): string {
  const hex = (address: number) => Buffer.from(Uint32Array.of(address).buffer).toString('hex')
  const zeros = '0'.repeat(32)
  const ofFamily = routes.filter(({ dst }) => dst.includes(':') === (family === 'ipv6'))
  const lines = ofFamily.map(({ dst, dev, gateway = '0.0.0.0' }) => {
    const [{ address, length }] = prefixes(dst)
    return typeof address === 'number'
      ? `${dev} ${hex(address)} ${hex(ip(gateway))} 0001 0 0 0 ${hex(maskOf(length))} 0 0 0`
      : `${address.toString(16)} ${length.toString(16)} ${zeros} 00 ${zeros} 00000400 ${uses} 00000000 00000001 ${dev}`
  })
  return lines.join('\n')
}

function watching(...routes: RouteInfo[]) {
  const table = new FakeRouteTable()
  const log = new RecordingLog()
  table.routes = [OURS, ...routes]
  const readList = vi.fn((family: IpFamily) => listed(table.routes, family))
  const watch = new ConflictingRouteWatch({ table, log, readList })
  const check = () => watch.check(LOCAL, PEERS)
  return { table, log, watch, check, readList }
}

describe('a conflicting route', () => {
  test('to a part of a peer’s subnet is reported, and the rest takes the tunnel', async () => {
    const { watch, check, log } = watching(PART)
    await check()
    const data = { route: '10.244.2.128/25 dev eth0 proto static', others: 0 }
    expect([...watch.paths]).toEqual([
      ['10.244.2.0/24', { kind: 'tunnel', reason: condition('route-conflict-partial', '10.244.2.0/24', data) }],
      ['fd00:2::/64', { kind: 'tunnel', reason: null }],
      ['10.244.3.0/24', { kind: 'tunnel', reason: null }],
    ])
    expect([pendingIn(watch.paths), log.of('foreign-route').length]).toEqual([{}, 1])
  })

  test('to all of it makes the subnet pending', async () => {
    const { watch, check, log } = watching({ ...PART, dst: '10.244.2.0/23' })
    await check()
    const conflict = (subnet: string) => {
      return condition('route-conflict', subnet, { route: '10.244.2.0/23 dev eth0 proto static' })
    }
    expect(pendingIn(watch.paths)).toEqual({
      '10.244.2.0/24': conflict('10.244.2.0/24'),
      '10.244.3.0/24': conflict('10.244.3.0/24'),
    })
    expect(watch.paths.size).toBe(2)
    expect(log.of('foreign-route')).toHaveLength(2)
  })

  test('to a part of an IPv6 subnet is reported as well', async () => {
    const { watch, check } = watching({ dst: 'fd00:2::/65', dev: 'eth0' })
    await check()
    expect(watch.paths.get('fd00:2::/64')?.reason).toMatchObject({
      code: 'route-conflict-partial',
      data: { route: 'fd00:2::/65 dev eth0' },
    })
  })

  test('is not reported when it is gone, nor when its peer has left', async () => {
    const { watch, check, table, log } = watching(PART)
    await check()
    table.routes = [OURS]
    await check()
    expect([watch.paths, log.of('foreign-route-gone').length]).toEqual([NO_PATHS, 1])
    table.routes = [OURS, PART]
    await check()
    await watch.check(LOCAL, PEERS.slice(1))
    expect(watch.paths).toBe(NO_PATHS)
  })

  test('is reported for a peer that joins later', async () => {
    const { watch, check } = watching(PART)
    await watch.check(LOCAL, [])
    expect(watch.paths).toBe(NO_PATHS)
    await check()
    expect(watch.paths.size).toBe(3)
  })
})

test.each<[string, RouteInfo]>([
  ['to the pods of this node', { dst: '10.244.1.0/24', dev: 'cni0', protocol: 'kernel' }],
  ['to a subnet of no peer', { ...PART, dst: '10.244.99.0/24' }],
  ['to more than the network', { ...PART, dst: '10.0.0.0/8' }],
  ['to the peer itself', { ...PART, dst: '10.244.2.0/24', gateway: '192.0.2.2' }],
])('a route %s does not conflict, and no program is asked', async (_, route) => {
  const { watch, check, table } = watching(route)
  await check()
  expect([watch.paths, table.reads]).toEqual([NO_PATHS, 0])
})

test('a route with the daemon’s protocol does not conflict, which `ip` shows', async () => {
  const { watch, check, table } = watching({ dst: '10.244.2.0/24', gateway: '192.0.2.9', dev: 'eth0', protocol: '142' })
  await check()
  expect([watch.paths, table.reads]).toEqual([NO_PATHS, 1])
})

test('a check of a host that has not changed runs no program', async () => {
  const { check, table } = watching(PART)
  for (let second = 0; second < 5; second++) await check()
  expect(table.reads).toBe(1)
})

test('a check runs no program where only the use count of an IPv6 route has changed', async () => {
  const { watch, check, table, readList } = watching({ dst: 'fd00:2::/65', dev: 'eth0' })
  readList.mockImplementation((family) => listed(table.routes, family, readList.mock.calls.length))
  for (let second = 0; second < 5; second++) await check()
  expect([watch.paths.size, table.reads]).toEqual([3, 1])
})

test('unreadable routes are a condition, and are read again', async () => {
  const { watch, check, table, log } = watching(PART)
  table.broken = true
  expect(await check()).toBe(false)
  expect([watch.paths, log.of('routes-unreadable').length]).toEqual([NO_PATHS, 1])
  expect(watch.unreadable).toMatchObject({ code: 'host-unreadable', data: { cause: 'no more memory' } })
  table.broken = false
  await check()
  expect(watch.unreadable).toBeNull()
  expect(log.of('routes-readable')).toHaveLength(1)
  expect(watch.paths.size).toBe(3)
})

test('a route that is added while `ip` runs, and deleted before the next check, is not reported afterwards', async () => {
  const { watch, check, table } = watching(PART)
  const other: RouteInfo = { dst: '10.244.3.0/24', dev: 'eth0', protocol: 'static' }
  const read = table.read.bind(table)
  table.read = (networks) => {
    table.routes = [...table.routes, other] // the lists were read before
    return read(networks)
  }
  expect([await check(), watch.unreadable]).toEqual([false, null])
  table.read = read
  table.routes = [OURS, PART]
  expect(await check()).toBe(true)
  expect([pendingIn(watch.paths), watch.paths.size]).toEqual([{}, 3])
})

test('a process without free file descriptors keeps the last known paths', async () => {
  const { watch, check, log, readList } = watching(PART)
  await check()
  readList.mockImplementation(() => {
    throw new Error('EMFILE: too many open files')
  })
  await check()
  expect([watch.paths.size, log.of('routes-unreadable').length]).toEqual([3, 1])
})
