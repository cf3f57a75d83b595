// Which subnets of peers lose packets to conflicting routes, which are more specific than the daemon's.
import { describe, expect, test } from 'vitest'
import {
  type PeerSubnet,
  parsedRoutes,
  partialConflicts,
  tunnelPaths,
  wholeConflicts,
} from '../../../../../src/daemon/backend/routes/conflicting-routes.ts'
import type { RouteInfo } from '../../../../../src/host/ip.ts'
import { condition, messageOf, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { NO_PATHS } from '../../../../../src/model/status/peer-paths.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'

const SUBNETS: readonly PeerSubnet[] = [
  { subnet: '10.244.2.0/24', peerAddress: '192.0.2.2' },
  { subnet: '10.244.3.0/24', peerAddress: '192.0.2.3' },
  { subnet: 'fd00:2::/64', peerAddress: '2001:db8::2' },
]
const route = (dst: string, more: Partial<RouteInfo> = {}): RouteInfo => ({ dst, dev: 'eth0', ...more })
const found = (...routes: RouteInfo[]) => parsedRoutes(routes, 'flannel.1')
const parts = (...routes: RouteInfo[]) => [...partialConflicts(SUBNETS, found(...routes)).keys()]
const wholes = (...routes: RouteInfo[]) => [...wholeConflicts(SUBNETS, found(...routes)).keys()]

test.each<[string, RouteInfo]>([
  ['those with the daemon’s protocol', route('10.244.2.0/25', { protocol: '142' })],
  ['blackholes of the daemon', route('10.244.2.0/25', { protocol: '142', type: 'blackhole' })],
  ['those into the daemon’s device', route('10.244.2.0/25', { dev: 'flannel.1' })],
  ['the default route', route('default')],
])('no conflict comes from %s', (_, one) => {
  expect(found(one).filter(({ isOurs }) => !isOurs)).toEqual([])
})

test.each<[string, RouteInfo, string[]]>([
  ['by a route to half of the subnet', route('10.244.2.128/25'), ['10.244.2.0/24']],
  ['by one to a single pod', route('10.244.3.7'), ['10.244.3.0/24']],
  ['by one that leads nowhere', { dst: '10.244.2.128/25', type: 'blackhole' }, ['10.244.2.0/24']],
  ['of an IPv6 subnet', route('fd00:2::8000:0:0:0/65'), ['fd00:2::/64']],
  ['not by one to the subnet itself', route('10.244.2.0/24'), []],
  ['not by a less specific one', route('10.244.2.0/23'), []],
  ['not by one to another subnet', route('10.244.9.0/25'), []],
  ['not by one to the peer', route('10.244.2.128/25', { gateway: '192.0.2.2' }), []],
  ['by one to another peer', route('10.244.2.128/25', { gateway: '192.0.2.3' }), ['10.244.2.0/24']],
])('a part is taken %s', (_, one, subnets) => {
  expect(parts(one)).toEqual(subnets)
})

test('all routes that take a part of a subnet are found, for each subnet', () => {
  const routes = ['10.244.2.7', '10.244.3.7', '10.244.2.128/25'].map((dst) => route(dst))
  const conflicts = Object.fromEntries(partialConflicts(SUBNETS, found(...routes)))
  expect(Object.keys(conflicts)).toEqual(['10.244.2.0/24', '10.244.3.0/24'])
  expect(Object.values(conflicts)).toMatchObject([{ data: { others: 1 } }, { data: { others: 0 } }])
})

describe('all is taken', () => {
  test.each<[string, RouteInfo, string[]]>([
    ['by a route to the subnet', route('10.244.2.0/24'), ['10.244.2.0/24']],
    ['by one to two of them', route('10.244.2.0/23'), ['10.244.2.0/24', '10.244.3.0/24']],
    ['not by one to the peer', route('10.244.2.0/24', { gateway: '192.0.2.2' }), []],
    ['not by one to a part', route('10.244.2.0/25'), []],
  ])('%s', (_, one, subnets) => {
    expect(wholes(one)).toEqual(subnets)
  })

  const OURS = route('10.244.2.0/24', { gateway: '192.0.2.2', protocol: '142' })

  test('not by a route that is less specific than one of the daemon', () => {
    expect(wholes(route('10.244.2.0/23'), OURS)).toEqual(['10.244.3.0/24'])
  })

  test('not by a route with a higher metric than the daemon’s', () => {
    expect(wholes(OURS, route('10.244.2.0/24', { metric: 50 }))).toEqual([])
  })
})

test('the conditions name the route, and count the others', () => {
  const first = route('10.244.2.128/25', { protocol: 'static' })
  const subnet = '10.244.2.0/24'
  const text = '10.244.2.128/25 dev eth0 proto static'
  const messageFor = (...more: RouteInfo[]) => messageOf(partialConflicts(SUBNETS, found(first, ...more)).get(subnet)!)
  const taken = `a conflicting route diverts some traffic for the peer: ${text}`
  expect(messageFor()).toBe(taken)
  expect(messageFor(route('10.244.2.7'))).toBe(`${taken}, and 1 other`)
  expect(messageFor(route('10.244.2.7'), route('10.244.2.8'))).toBe(`${taken}, and 2 others`)
  const whole = wholeConflicts([{ subnet: first.dst, peerAddress: null }], found(first)).get(first.dst)!
  expect(messageOf(whole)).toBe(`a conflicting route diverts traffic for the peer: ${text}`)
  expect(commandsOfSteps(remedyOf(whole))).toEqual([`ip route delete ${text}`])
})

test('a tunnel lists its paths only while a subnet has a reason', () => {
  expect(tunnelPaths(['a', 'b'], new Map(), new Map())).toBe(NO_PATHS)
  const reason = condition('route-conflict-partial', 'b', { route: 'c', others: 0 })
  expect([...tunnelPaths(['a', 'b'], new Map([['b', reason]]), new Map())]).toEqual([
    ['a', { kind: 'tunnel', reason: null }],
    ['b', { kind: 'tunnel', reason }],
  ])
})
