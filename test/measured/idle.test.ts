// What a daemon does while no packet moves: wake-ups and timers.
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, test, vi } from 'vitest'
import { run } from '../../src/host/command.ts'
import { startOnEtcd, Underlay } from '../support/etcd/etcd-network.ts'
import { usageOf } from '../support/lab/daemon-usage.ts'

const LOG_TIMERS = fileURLToPath(new URL('../support/lab/log-timers.cjs', import.meta.url))
/** V8 compacts the heap of the start within this time. */
const SETTLE_MS = 25_000
const SECONDS = 10
/** A timer of the daemon's clock is followed by short ones, until /proc/uptime has advanced as well. */
const CLOCK_STEP_MS = 20

test('after traffic, the daemon sleeps, its worker wakes less than once in two seconds, and no timer repeats each second', async () => {
  const underlay = new Underlay()
  const first = underlay.host(1)
  const second = underlay.host(2)
  const etcd = await underlay.etcd()
  const daemon = startOnEtcd(first, [etcd])
  vi.stubEnv('NODE_OPTIONS', `--require "${LOG_TIMERS}"`)
  const logging = startOnEtcd(second, [etcd])
  vi.unstubAllEnvs()
  await Promise.all([daemon.ready(1), logging.ready(1)])
  await run(['ping', '-f', '-c', '2000', logging.overlayAddress], { namespace: first.namespace })
  await pause(SETTLE_MS)

  const logged = logging.output.length
  const before = usageOf(daemon.pid)
  await pause(1000 * SECONDS)
  const after = usageOf(daemon.pid)
  expect(after.workerWakeUps - before.workerWakeUps).toBeLessThan(SECONDS / 2)
  await expect.poll(() => usageOf(daemon.pid).isAsleep).toBe(true)

  const delays = [...logging.output.slice(logged).matchAll(/^timer (\d+)$/gm)].map(([, ms]) => Number(ms))
  const periods = delays.filter((ms) => ms > CLOCK_STEP_MS)
  expect(periods.length).toBeGreaterThan(2)
  expect(periods.filter((ms) => ms < 2000).length).toBeLessThan(SECONDS / 2 + 1)
  expect(delays.length).toBeLessThanOrEqual(3 * periods.length)
})
