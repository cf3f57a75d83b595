// Paths to peers and pending peers in the status: counted by peer, grouped by reason.
import { expect, test } from 'vitest'
import { type ConditionCode, condition } from '../../../../src/model/status/conditions.ts'
import {
  countPending,
  isWarned,
  NO_PATHS,
  type PeerPath,
  peerConditions,
  pendingGroups,
  pendingPaths,
  pendingSentences,
  reasonStatus,
} from '../../../../src/model/status/peer-paths.ts'
import { remedyWithCommands } from '../../../support/commands/remedy-steps.ts'
import { dualLease, peerLease } from '../../../support/host/peer-lease.ts'

const GONE = condition('device-lost', 'flannel.1', {})

test('a peer with several pending subnets is counted once, and one that left is not counted', () => {
  const peers = [dualLease(2), dualLease(3), peerLease('10.244.4.0/24', '192.0.2.4', '02:00:00:00:00:04')]
  const pending = (...subnets: string[]) => countPending(peers, pendingPaths(subnets, GONE))
  expect([pending(), pending('10.244.2.0/24', 'fd00:10:244:2::/64')]).toEqual([0, 1])
  expect(pending('10.244.2.0/24', 'fd00:10:244:3::/64', '10.244.99.0/24')).toBe(2)
})

const peer = (host: number, why: string | null) => {
  const subnet = `10.244.${host}.0/24`
  return { publicIp: `192.0.2.${host}`, ways: why === null ? null : [{ subnet, way: 'none' as const, why }] }
}

test('pending subnets are named with their reason', () => {
  const direct = { publicIp: '192.0.2.9', ways: [{ subnet: '10.244.9.0/24', way: 'direct' as const, why: '' }] }
  const groups = pendingGroups([peer(2, 'no space'), peer(3, null), peer(4, 'no route'), peer(5, 'no space'), direct])
  expect(groups.flatMap(pendingSentences)).toEqual([
    '10.244.2.0/24 (192.0.2.2) is pending: no space',
    '10.244.5.0/24 (192.0.2.5) is pending: no space',
    '10.244.4.0/24 (192.0.2.4) is pending: no route',
  ])
})

test('of many subnets that are pending for one reason the number is given', () => {
  const many = Array.from({ length: 9 }, (_, host) => peer(host, 'the underlay address is gone'))
  expect(pendingGroups([...many, peer(20, 'no space')]).flatMap(pendingSentences)).toEqual([
    '9 subnets of peers are pending: the underlay address is gone',
    '10.244.20.0/24 (192.0.2.20) is pending: no space',
  ])
})

test('the reason of a path has its text, its code and its remedy', () => {
  const route = '10.244.2.0/24 dev eth1 proto static'
  expect(reasonStatus(condition('route-conflict', '10.244.2.0/24', { route }))).toEqual({
    why: `a conflicting route diverts traffic for the peer: ${route}`,
    code: 'route-conflict',
    remedy: remedyWithCommands(`ip route delete ${route}`),
  })
  expect(reasonStatus(null)).toEqual({ why: '', code: null, remedy: null })
})

test('a usable path with a conflicting route needs a warning', () => {
  const warns = (code: ConditionCode | null) => isWarned({ way: 'tunnel', code })
  expect(warns('route-conflict-partial')).toBe(true)
  expect(warns('direct-route-conflict')).toBe(true)
  expect([warns('peer-behind-router'), warns(null), isWarned({ way: 'tunnel' })]).toEqual([false, false, false])
  expect(isWarned({ way: 'none', code: 'route-conflict-partial' })).toBe(false)
})

test('the conditions of peers are those of their subnets, without conditions of the whole node', () => {
  const refused = condition('peer-refused-by-kernel', 'a', { cause: 'no space' })
  const partial = condition('route-conflict-partial', 'c', { route: 'd', others: 0 })
  const paths = new Map<string, PeerPath>([
    ['a', { kind: 'none', reason: refused }],
    ['b', { kind: 'none', reason: GONE }],
    ['c', { kind: 'tunnel', reason: partial }],
    ['e', { kind: 'direct', reason: null }],
  ])
  expect(peerConditions(paths)).toEqual([refused, partial])
  expect(peerConditions(NO_PATHS)).toEqual([])
})
