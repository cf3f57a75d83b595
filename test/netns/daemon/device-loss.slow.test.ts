// Another process deletes the overlay device of a running daemon, sets it down, or deletes its route: the daemon restores it
// within seconds, and a device that cannot be restored causes few wake-ups and log lines.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { untilAnswered } from '../../support/lab/answered.ts'
import { usageOf } from '../../support/lab/daemon-usage.ts'
import {
  eventsOf,
  eventually,
  expectBalanced,
  expectState,
  ipOn,
  labUnderTest,
  logOf,
  statusOf,
} from '../../support/lab/lab-under-test.ts'

/** The device must be back within 5 s; the limit is three times that. */
const LIMIT_MS = 3 * 5000
/** A check runs a few programs. Checks without a back-off would wake the daemon thousands of times. */
const MAX_WAKE_UPS = 600
const BROKEN_MS = 4000

const lab = labUnderTest({ name: 'loss', hosts: 2, pods: 1 })
const onHost1 = (...args: string[]) => ipOn(lab(), 'host1', ...args)
const shape = () => ({
  address: onHost1('-4', '-br', 'address', 'show', 'flannel.1').replace(/^(\S+) +\S+/, '$1'),
  routes: onHost1('-4', 'route', 'show').split('\n').sort(),
})

/** Those that host1 lists. */
const conditions = () => {
  const listed = statusOf(lab(), 'host1').conditions ?? []
  return listed.map(({ code, severity, subject }) => [code, severity, subject])
}

/** Waits until pods reach each other in both directions, at most as long as a device may take. */
async function expectPodsBack(since: number): Promise<void> {
  const ms = await untilAnswered(lab().namespace('pod1.1'), '10.244.2.2', LIMIT_MS, since)
  expect(ms).toBeLessThan(LIMIT_MS)
  expect(await lab().ping('pod2.1', 'pod1.1', { count: 10 })).toMatchObject({ received: 10 })
}

test.each([
  ['deleted', () => onHost1('link', 'delete', 'flannel.1')],
  ['set down', () => onHost1('link', 'set', 'flannel.1', 'down')],
  [
    'set down and up',
    () => {
      onHost1('link', 'set', 'flannel.1', 'down')
      onHost1('link', 'set', 'flannel.1', 'up')
    },
  ],
  ['without its route', () => onHost1('route', 'delete', '10.244.0.0/16')],
  ['given another MTU', () => onHost1('link', 'set', 'flannel.1', 'mtu', '1200')],
  ['without its address', () => onHost1('address', 'flush', 'dev', 'flannel.1')],
])('a device that is %s is restored within 5 s, with address, routes and MTU', async (_, damage) => {
  const { daemonPid } = lab().host('host1')
  const before = shape()
  const start = performance.now()
  damage()
  await expectPodsBack(start)
  await eventually(() => expect(onHost1('link', 'show', 'flannel.1')).toContain(' mtu 1450 '))
  await eventually(() => expect(shape()).toEqual(before))
  expect(lab().host('host1').daemonPid).toBe(daemonPid)
  await expectState(lab(), 'host1', 'ready')
  await expectBalanced(lab(), 'host1')
})

test('a conflicting route to a part of a peer’s subnet is left alone and reported while it is there', async () => {
  const paths = () => statusOf(lab(), 'host1').peers.map((peer) => peer.ways ?? null)
  expect(paths()).toEqual([null])
  onHost1('route', 'add', '10.244.2.128/25', 'dev', 'eth0', 'proto', 'static')
  const conflicting = () => onHost1('route', 'show', '10.244.2.128/25')
  const before = conflicting()
  const why = 'a conflicting route diverts some traffic for the peer: 10.244.2.128/25 dev eth0 proto static'
  const path = { subnet: '10.244.2.0/24', way: 'tunnel', why, code: 'route-conflict-partial' }
  await eventually(() => expect(paths()).toMatchObject([[path]]))
  expect(conditions()).toEqual([['route-conflict-partial', 'notice', '10.244.2.0/24']])
  expect([conflicting(), statusOf(lab(), 'host1').state]).toEqual([before, 'ready'])
  onHost1('route', 'delete', '10.244.2.128/25', 'proto', 'static')
  await eventually(() => expect(paths()).toEqual([null]))
})

test('a conflicting route to the whole subnet makes the peer pending until it is gone', async () => {
  const peerState = () => {
    const { pendingPeers, state, peers } = statusOf(lab(), 'host1')
    return [pendingPeers, state, peers.map(({ ways }) => ways?.[0]?.way ?? null)]
  }
  onHost1('route', 'add', '10.244.2.0/24', 'dev', 'eth0', 'proto', 'static')
  await eventually(() => expect(peerState()).toEqual([1, 'degraded', ['none']]))
  onHost1('route', 'delete', '10.244.2.0/24', 'proto', 'static')
  await eventually(() => expect(peerState()).toEqual([0, 'ready', [null]]))
})

test('an underlay address that is removed makes the node degraded, with one warning, until it is back', async () => {
  const logged = () => eventsOf(lab(), 'host1').filter((event) => event.startsWith('underlay-'))
  const address = /inet (\S+)/.exec(onHost1('-4', 'address', 'show', 'dev', 'eth0'))![1]!
  const before = logged().length
  onHost1('address', 'delete', address, 'dev', 'eth0')
  await expectState(lab(), 'host1', 'degraded')
  await pause(2500)
  const { pendingPeers, peers } = statusOf(lab(), 'host1')
  const gone = address.split('/')[0]!
  const why = `eth0 is down or has lost its address ${gone}`
  expect(pendingPeers).toBe(1)
  expect(peers[0]?.ways).toMatchObject([{ subnet: '10.244.2.0/24', way: 'none', why, code: 'underlay-gone' }])
  expect(conditions()).toEqual([
    ['underlay-gone', 'not-ready', gone],
    ['peers-pending', 'degraded', 'peers'],
  ])
  onHost1('address', 'add', address, 'dev', 'eth0')
  await expectState(lab(), 'host1', 'ready')
  await eventually(() => expect(logged().slice(before)).toEqual(['underlay-lost', 'underlay-back']))
})

test('after an underlay link was set down and up pods reach each other again', async () => {
  onHost1('link', 'set', 'eth0', 'down')
  expect(await lab().ping('pod1.1', 'pod2.1', { waitMs: 2000 })).toMatchObject({ received: 0 })
  const start = performance.now()
  onHost1('link', 'set', 'eth0', 'up')
  await expectPodsBack(start)
})

test('a device that cannot be restored makes the node degraded, and costs few wake-ups and log lines', async () => {
  const { daemonPid } = lab().host('host1')
  await expectState(lab(), 'host1', 'ready') // earlier events are logged by then
  const lines = logOf(lab(), 'host1').length
  process.kill(daemonPid!, 'SIGSTOP') // else the daemon may restore its device between the two commands
  onHost1('link', 'delete', 'flannel.1')
  onHost1('link', 'add', 'flannel.1', 'type', 'bridge')
  process.kill(daemonPid!, 'SIGCONT')
  await expectState(lab(), 'host1', 'degraded')
  const before = usageOf(daemonPid!)
  await pause(BROKEN_MS)
  const wakeUps = usageOf(daemonPid!).mainWakeUps - before.mainWakeUps
  const written = logOf(lab(), 'host1').slice(lines)
  console.log(`broken: ${wakeUps} wake-ups, ${written.length} lines`)
  expect(wakeUps).toBeLessThan(MAX_WAKE_UPS)
  await expect.poll(() => usageOf(daemonPid!).isAsleep).toBe(true)
  expect(written.length).toBeLessThanOrEqual(3)
  const start = performance.now()
  onHost1('link', 'delete', 'flannel.1')
  await expectPodsBack(start)
  expect(lab().host('host1').daemonPid).toBe(daemonPid)
})
