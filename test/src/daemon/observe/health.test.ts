// Liveness and readiness of a node: which conditions fail them, and which do not.
import { expect, onTestFinished, test, vi } from 'vitest'
import { formatPrefix } from '../../../../dataplane/wire/prefix.ts'
import { hostUnreadable } from '../../../../src/daemon/backend/host-conditions.ts'
import { HealthWatch, LONGEST_LAG_MS, LoopLag } from '../../../../src/daemon/observe/health.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { type Host, makeHost, started, subnetOf } from '../../../support/host/agent-host.ts'
import { pendingWith } from '../../../support/host/fake-backend.ts'
import { peerLease } from '../../../support/host/peer-lease.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

const watchOf = ({ agent }: Pick<Awaited<ReturnType<typeof started>>, 'agent'>, lagMs = 0) =>
  new HealthWatch(
    () => agent.report(),
    () => lagMs,
  )

const failing = (health: HealthWatch) => health.check().checks.flatMap(({ ok, name }) => (ok ? [] : [name]))
const about = (health: HealthWatch, name: string) => health.check().checks.find((check) => check.name === name)?.about

async function running() {
  const host = makeHost()
  const node = await started(host)
  return { host, node, health: watchOf(node) }
}

const withPeer = (host: Host) => host.shared.edit(() => [peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:02')])

const WAITING = pendingWith({
  '10.244.2.0/24': condition('peer-refused-by-kernel', '10.244.2.0/24', { cause: 'no buffer space' }),
})

test('a node that waits for its network config is alive and not ready', async () => {
  const node = makeHost(null).boot()
  node.agent.start().catch(() => {})
  await settle()
  const health = watchOf(node)
  expect(health.check()).toMatchObject({ live: true, ready: false })
  expect(failing(health)).toEqual(['start', 'lease', 'device', 'peers'])
  expect(health.check().notes).toEqual([expect.stringContaining('no network config')])
})

test('a node that forwards is ready', async () => {
  const host = makeHost()
  withPeer(host)
  expect(watchOf(await started(host)).check()).toMatchObject({ live: true, ready: true, notes: [] })
})

test('a node is not ready before all peers were programmed, and stays ready when a later one is not', async () => {
  const host = makeHost()
  withPeer(host)
  const node = host.boot()
  const health = watchOf(node)
  node.backend.reported.paths = WAITING
  const starting = node.agent.start()
  await host.clock.advance(1000)
  await starting
  expect(failing(health)).toEqual(['peers'])
  expect(health.check().notes).toEqual(['1 peer is pending'])
  expect(node.agent.state).toBe('degraded')
  delete node.backend.reported.paths
  expect(failing(health)).toEqual([])
  await host.clock.advance(1000)
  node.backend.reported.paths = WAITING
  expect(failing(health)).toEqual([])
})

test('a node without its device is live and not ready', async () => {
  const { node, health } = await running()
  node.backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
  expect(health.check()).toMatchObject({ live: true, ready: false })
  expect(failing(health)).toEqual(['device'])
  expect(about(health, 'device')).toBe('the overlay device flannel.1 is gone')
})

test('an unreadable host is a note and degraded; the node stays live and ready', async () => {
  const { node, health } = await running()
  node.backend.reported.conditions = [hostUnreadable('routes', "the kernel's routes", new Error('spawn ip EACCES'))]
  expect(health.check()).toMatchObject({ live: true, ready: true })
  expect(health.check().notes).toEqual([
    'the daemon cannot read its device and routes, so it cannot repair changes by other processes: spawn ip EACCES',
  ])
  expect(node.agent.state).toBe('degraded')
  node.backend.reported.conditions = []
  expect([node.agent.state, health.check().notes]).toEqual(['ready', []])
})

test('with an unreachable store a node stays live, and ready until its lease expires', async () => {
  const { host, health } = await running()
  host.shared.setOutage('gone')
  await settle()
  expect(health.check()).toMatchObject({ live: true, ready: true })
  expect(health.check().notes.join()).toContain('the store is unreachable')
  await host.clock.advance(25 * 3_600_000)
  expect(health.check()).toMatchObject({ live: true, ready: false })
  expect(failing(health)).toEqual(['lease'])
})

test('a node whose subnet another node has taken is neither live nor ready', async () => {
  const { host, node, health } = await running()
  const subnet = formatPrefix(subnetOf(node.agent.report().node))
  host.shared.edit(() => [{ ...peerLease(subnet, '192.0.2.9', '0a:00:00:00:00:09'), revision: 90 }])
  await node.agent.lost
  expect(health.check()).toMatchObject({ live: false, ready: false })
  expect(failing(health)).toContain('lease')
  expect(about(health, 'lease')).toBe(`the lease ${subnet} belongs to another node`)
})

test('checks have the times of the last renewal and of the last change of peers', async () => {
  const { host, health } = await running()
  const startedAt = new Date(host.clock.wallMs()).toISOString()
  expect(about(health, 'lease')).toMatch(/^10\.244\.\d+\.0\/24 is held$/)
  expect(about(health, 'peers')).toBe(`0 known, 0 pending, last change ${startedAt}`)
  await host.clock.advance(23 * 3_600_000)
  const renewedAt = new Date(host.clock.wallMs()).toISOString()
  expect(about(health, 'lease')).toMatch(new RegExp(`is held, renewed ${renewedAt}$`))
  expect(about(health, 'peers')).toBe(`0 known, 0 pending, last change ${startedAt}`)
  host.shared.edit((all) => [...all, peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:02')])
  await settle()
  expect(about(health, 'peers')).toBe(`1 known, 0 pending, last change ${renewedAt}`)
})

test('a main thread that is late by five seconds is not alive', async () => {
  const node = await started(makeHost())
  expect(watchOf(node, LONGEST_LAG_MS - 1).check()).toMatchObject({ live: true, ready: true })
  expect(watchOf(node, LONGEST_LAG_MS).check()).toMatchObject({ live: false, ready: false })
})

test('lag is that of the last ten seconds', () => {
  let nowMs = 0
  const lag = new LoopLag({ nowMs: () => nowMs, busyMs: () => 0 })
  lag.start()
  onTestFinished(() => lag.stop())
  const tickAfter = (ms: number) => {
    nowMs += ms
    lag.tick()
  }
  tickAfter(1000)
  tickAfter(7000)
  expect(lag.lagMs).toBe(6000)
  for (let n = 0; n < 10; n++) tickAfter(1000)
  expect(lag.lagMs).toBe(6000)
  tickAfter(1000)
  expect(lag.lagMs).toBe(0)
})

test('an idle daemon ticks less often, and still measures the whole of a block', () => {
  const time = { nowMs: 0, busyMs: 0 }
  const onLate = vi.fn()
  const lag = new LoopLag({ nowMs: () => time.nowMs, busyMs: () => time.busyMs, isIdle: () => true, onLate })
  lag.start()
  onTestFinished(() => lag.stop())
  time.nowMs += 5000
  lag.tick()
  expect(lag.lagMs).toBe(0)
  Object.assign(time, { nowMs: time.nowMs + 5500, busyMs: 5200 })
  lag.tick()
  expect([lag.lagMs, onLate.mock.calls.length]).toEqual([5200, 1])
})
