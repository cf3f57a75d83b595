// Routes in the syntax of `ip`: owners, conflicts and commands.
import { describe, expect, test } from 'vitest'
import type { RouteInfo } from '../../../../src/host/ip.ts'
import {
  deleteRoute,
  describeRoute,
  findConflicting,
  hasDefaultMetric,
  verbFor,
} from '../../../../src/host/routes/route-entry.ts'

const NETWORK = '10.244.0.0/16'
const STATIC: RouteInfo = { dst: NETWORK, gateway: '192.0.2.9', dev: 'eth0', protocol: 'static' }

test('the default metric is 0 for IPv4 and 1024 for IPv6', () => {
  const metrics = (dst: string) => [undefined, 50, 1024].map((metric) => ({ dst, ...(metric && { metric }) }))
  expect(metrics(NETWORK).map(hasDefaultMetric)).toEqual([true, false, false])
  expect(metrics('fd00::/48').map(hasDefaultMetric)).toEqual([false, false, true])
})

test('only what is ours is replaced', () => {
  expect([true, false].map(verbFor)).toEqual(['replace', 'add'])
})

describe('of routes to the network', () => {
  const found = (...routes: RouteInfo[]) => findConflicting(routes, NETWORK, 'flannel.1')

  test('one of another process is found', () => {
    expect(found({ ...STATIC, dst: '10.9.0.0/16' }, STATIC)).toBe(STATIC)
  })

  test.each([
    ['ours', { protocol: '142' }],
    ['one into our device', { dev: 'flannel.1' }],
    ['one with another metric', { metric: 50 }],
    ['one to a part of the network', { dst: '10.244.2.0/24' }],
  ])('%s does not conflict', (_what, change) => {
    expect(found({ ...STATIC, ...change })).toBeNull()
  })
})

test('a route is described as `ip route` shows it', () => {
  expect(describeRoute({ ...STATIC, type: 'unicast', metric: 5 })).toBe(
    '10.244.0.0/16 via 192.0.2.9 dev eth0 proto static metric 5',
  )
})

test('a deletion names gateway, device and protocol', () => {
  expect(deleteRoute(STATIC)).toBe('route delete 10.244.0.0/16 via 192.0.2.9 dev eth0 proto 142')
  expect(deleteRoute({ dst: NETWORK })).toBe('route delete 10.244.0.0/16 proto 142')
})
