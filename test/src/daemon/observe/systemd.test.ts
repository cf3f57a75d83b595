// Notifications to a service manager, by the protocol of sd_notify(3).
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { beatIntervalMs, SystemdNotifier, takeServiceVariables } from '../../../../src/daemon/observe/systemd.ts'
import { datagramReceiver } from '../../../support/host/datagram-receiver.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

async function notifierTo(path: string, more: NodeJS.ProcessEnv = {}) {
  const env: NodeJS.ProcessEnv = { NOTIFY_SOCKET: path, ...more }
  const log = new RecordingLog()
  const notifier = await SystemdNotifier.open(takeServiceVariables(env), log)
  onTestFinished(() => notifier?.close())
  return { notifier, env, log }
}

const somePath = () => join(temporaryDirectory(), 'notify')

test.each([
  ['a path', somePath],
  ['an abstract name', () => `@flannelette-test-${process.pid}-${Math.random()}`],
])('readiness, status and the end are sent to %s', async (_, where) => {
  const path = where()
  const received = datagramReceiver(path)
  const { notifier } = await notifierTo(path)
  notifier!.status('starting')
  notifier!.ready()
  notifier!.status('ready: 10.244.1.0/24, 2 peers')
  notifier!.stopping()
  expect(received()).toEqual(['STATUS=starting', 'READY=1', 'STATUS=ready: 10.244.1.0/24, 2 peers', 'STOPPING=1'])
})

test('a status is one line, and is sent again only when it changed', async () => {
  const path = somePath()
  const received = datagramReceiver(path)
  const { notifier } = await notifierTo(path)
  notifier!.status('two\nlines')
  notifier!.status('two\nlines')
  expect(received()).toEqual(['STATUS=two lines'])
})

test('WATCHDOG=1 is sent again and again', async () => {
  const path = somePath()
  const received = datagramReceiver(path)
  await notifierTo(path, { WATCHDOG_USEC: '40000', WATCHDOG_PID: String(process.pid) })
  const keepAlives: string[] = []
  await expect.poll(() => keepAlives.push(...received())).toBeGreaterThan(2)
  expect(new Set(keepAlives.slice(1))).toEqual(new Set(['WATCHDOG=1']))
})

test.each([
  ['8000000', '120000000'],
  ['300000000', '300000000'],
])('a watchdog of %s µs allows %s µs until the start is complete', async (ofUnit, ofStart) => {
  const path = somePath()
  const received = datagramReceiver(path)
  const { notifier } = await notifierTo(path, { WATCHDOG_USEC: ofUnit })
  notifier!.ready()
  expect(received()).toEqual([`WATCHDOG_USEC=${ofStart}`, 'READY=1', `WATCHDOG_USEC=${ofUnit}`])
})

test('beats are five seconds apart or more, unless that leaves a busy host less than six seconds', () => {
  expect([400, 8000, 11_000, 60_000, 600_000].map(beatIntervalMs)).toEqual([100, 2000, 5000, 15_000, 30_000])
})

test('the watchdog of another process is ignored', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const path = somePath()
  const received = datagramReceiver(path)
  await notifierTo(path, { WATCHDOG_USEC: '40000', WATCHDOG_PID: '1' })
  vi.advanceTimersByTime(1000)
  expect(received()).toEqual([])
})

test('nothing is sent without a socket', async () => {
  expect(await SystemdNotifier.open(takeServiceVariables({}), new RecordingLog())).toBeNull()
  expect((await notifierTo('vsock:2:1')).notifier).toBeNull()
})

test('programs that are started later do not inherit the socket', async () => {
  const path = somePath()
  datagramReceiver(path)
  const { env } = await notifierTo(path, { WATCHDOG_USEC: '1', WATCHDOG_PID: '1', HOME: '/' })
  expect(env).toEqual({ HOME: '/' })
})

test('a service manager that does not read causes one warning', async () => {
  const { notifier, log } = await notifierTo(somePath())
  notifier!.ready()
  notifier!.status('ready')
  expect(log.of('systemd-unreachable')).toHaveLength(1)
})
