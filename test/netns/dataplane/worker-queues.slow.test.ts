// `--workers N` and `--source-ports N` of a daemon: packets pass through all of them, a persistent device with one queue
// is used, or recreated with a warning, and the device of a running daemon is not taken.
import { expect, test } from 'vitest'
import { readLink } from '../../../src/host/ip.ts'
import { DEVICE_ALIAS } from '../../../src/host/routes/route-entry.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import {
  networkStateOf,
  readyDaemon,
  secondDaemonOn,
  startDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'

const DEVICE = 'flannel.1'

const queuesOf = async (namespace: string) =>
  (await readLink(DEVICE, { namespace }))?.linkinfo?.info_data?.numqueues ?? 1

/** Event names of the daemon's warnings and errors. */
const events = (warnings: readonly string[]) => warnings.map((line) => JSON.parse(line).event as string)

test('the number of workers may change over a persistent device: one with a single queue serves one worker', async () => {
  const [first, second] = twoHosts()
  const far = await readyDaemon(second, 0)
  ip('-n', first.namespace, 'tuntap', 'add', 'mode', 'tun', 'name', DEVICE) // as release 0.2.0 leaves it
  ip('-n', first.namespace, 'link', 'set', DEVICE, 'alias', DEVICE_ALIAS)
  const queues: unknown[] = []
  const shapes: unknown[] = []
  const recreated: string[][] = []
  for (const workers of [1, 2, 3, 1]) {
    const daemon = await readyDaemon(first, 1, ['--workers', String(workers), '--log-format', 'json'])
    queues.push([await queuesOf(first.namespace), daemon.status?.features['flow-queues']?.on])
    await expect.poll(() => answered(first.namespace, far.overlayAddress, 3, 1000)).toBe(3)
    shapes.push(networkStateOf(first))
    recreated.push(events(daemon.warnings))
    const { exitCode } = await daemon.end('SIGTERM')
    expect(exitCode).toBe(0)
    expect(events(daemon.warnings)).not.toContain('stop-cut-off')
  }
  expect(queues).toEqual([
    [1, true],
    [2, true],
    [3, true],
    [1, true],
  ])
  expect(recreated).toEqual([[], ['device-recreated'], [], []])
  for (const shape of shapes) expect(shape).toEqual(shapes[0])
})

test('the device of a running daemon is not taken, whatever the number of workers', async () => {
  const [first] = twoHosts()
  const daemon = await readyDaemon(first, 0, ['--workers', '2'])
  ip('-n', first.namespace, 'address', 'add', '192.0.2.77/24', 'dev', 'eth0')
  for (const workers of ['1', '2', '3']) {
    const second = startDaemon(secondDaemonOn(first, workers), ['--workers', workers, '--iface', '192.0.2.77'])
    expect(await second.exited()).toBe(1)
    expect(second.messages.join()).toMatch(/device-busy|held by another process|is used by another daemon/)
  }
  expect(daemon.status?.state).toBe('ready')
})

test('status reports the number of source ports', async () => {
  const [first, second] = twoHosts()
  const many = startDaemon(first)
  const one = startDaemon(second, ['--source-ports', '1'])
  await many.ready(1)
  await one.ready(1)
  expect(many.status?.entropy).toBe('128 source ports')
  expect(one.status?.entropy).toBe('none')
  expect(execIn(second.namespace, 'ss', '-Hlun').match(/192\.0\.2\.2:\d+/g)).toEqual(['192.0.2.2:8472'])
  // Sockets that only send are bound too.
  expect(execIn(first.namespace, 'ss', '-Hlun').match(/192\.0\.2\.1:\d+/g)).toHaveLength(1 + 128)
})
