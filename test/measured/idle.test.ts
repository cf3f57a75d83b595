// What a daemon costs while no packet moves: CPU time, wake-ups of its worker, timers.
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

test('after traffic, a worker needs at most 0.1 % of a core, a daemon 0.7 %, and no timer is faster than 1 Hz', async () => {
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
  const percent = (part: 'daemonMs' | 'workerMs') => (after[part] - before[part]) / (10 * SECONDS)
  console.log(`idle: daemon ${percent('daemonMs').toFixed(2)} %, worker ${percent('workerMs').toFixed(3)} % of a core`)
  expect(percent('workerMs')).toBeLessThanOrEqual(0.1)
  expect(percent('daemonMs')).toBeLessThanOrEqual(0.7)
  expect(after.runs - before.runs).toBeLessThan(2 * SECONDS)

  const delays = [...logging.output.slice(logged).matchAll(/^timer (\d+)$/gm)].map(([, ms]) => Number(ms))
  const periods = delays.filter((ms) => ms > CLOCK_STEP_MS)
  expect(periods.length).toBeGreaterThan(SECONDS)
  expect(Math.min(...periods)).toBeGreaterThanOrEqual(1000 - CLOCK_STEP_MS)
  expect(delays.length).toBeLessThanOrEqual(3 * periods.length)
})
