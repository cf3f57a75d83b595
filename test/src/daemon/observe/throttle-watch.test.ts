// When a CPU limit becomes a condition, and when that ends.
import { expect, onTestFinished, test } from 'vitest'
import type { NodeReport } from '../../../../src/daemon/node/node-report.ts'
import { ThrottleWatch } from '../../../../src/daemon/observe/throttle-watch.ts'
import { remedyOf, traitsOf } from '../../../../src/model/status/conditions.ts'
import type { Launch } from '../../../../src/model/status/launch.ts'
import { isReady } from '../../../../src/model/status/node-state.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function limitedDaemon(startedBy: Launch['by'] = 'systemd', cgroup = '/system.slice/flannelette.service') {
  const clock = new VirtualClock()
  const limit = { cgroup, millicores: 100, periodMs: 100, throttledPeriods: 500 }
  const host = { read: () => [{ ...limit }] }
  const watch = new ThrottleWatch(clock, startedBy, () => host.read())
  watch.start()
  onTestFinished(() => watch.stop())
  const conditions = (dataplane = 'userspace') =>
    watch.addTo({ backend: { dataplane }, conditions: [] } as unknown as NodeReport).conditions
  /** Lets five seconds pass for each number, in which so many of the 50 periods are throttled. */
  const run = async (...throttled: number[]) => {
    for (const periods of throttled) {
      limit.throttledPeriods += periods
      await clock.advance(5000)
    }
    return conditions()
  }
  return { host, limit, run, conditions }
}

test('earlier throttling, a single burst and rare throttling raise nothing', async () => {
  expect(await limitedDaemon().run(0, 50, 0, 2, 2, 2, 0)).toEqual([])
})

test('repeated throttling degrades a node that stays ready, and does not count against a new daemon', async () => {
  const found = await limitedDaemon().run(40, 0, 10)
  expect(found).toMatchObject([{ code: 'cpu-throttled', data: { millicores: 100, percent: 80 } }])
  expect(isReady(found)).toBe(true)
  expect(found.every(({ code }) => traitsOf(code).isOfHostSetup)).toBe(true)
})

test('the condition ends a minute after the last throttling', async () => {
  const { run } = limitedDaemon()
  expect(await run(40, 40, ...Array(11).fill(0))).toHaveLength(1)
  expect(await run(0)).toEqual([])
})

test('the condition ends at once when the limit is raised, removed or unreadable', async () => {
  const changes: ((daemon: ReturnType<typeof limitedDaemon>) => unknown)[] = [
    ({ limit }) => Object.assign(limit, { millicores: 2000 }),
    ({ host }) => Object.assign(host, { read: () => [] }),
    ({ host }) => Object.assign(host, { read: expect.unreachable }),
  ]
  for (const change of changes) {
    const daemon = limitedDaemon()
    expect(await daemon.run(40, 40)).toHaveLength(1)
    change(daemon)
    expect(await daemon.run(0)).toEqual([])
  }
})

test("the kernel's dataplane does not wait for the daemon", async () => {
  const { run, conditions } = limitedDaemon()
  await run(40, 40)
  expect(conditions('kernel')).toEqual([])
})

test.each([
  ['systemd', '/system.slice/flannelette.service', 'Remove CPUQuota= from flannelette.service'],
  ['systemd', '/system.slice', 'Raise CPUQuota= of system.slice'],
  ['kubernetes', '/', 'resources.limits.cpu'],
  ['other', '/system.slice/ssh.service', '--cpus'],
] as const)('the remedy suits a daemon of %s in %s', async (startedBy, cgroup, remedy) => {
  const [found] = await limitedDaemon(startedBy, cgroup).run(40, 40)
  expect(remedyOf(found!)).toContain(remedy)
})
