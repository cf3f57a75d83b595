// The signal of changes, and the log that raises it.
import { expect, test, vi } from 'vitest'
import { ChangeSignal, signalling } from '../../../src/base/change-signal.ts'
import { silentLog } from '../../../src/base/log.ts'
import { settle } from '../../support/host/virtual-clock.ts'

test('events of the log reach a listener once, after the code that logged them, until it stops', async () => {
  const changes = new ChangeSignal()
  const warn = vi.fn()
  const log = signalling({ ...silentLog, warn, close: () => {} }, changes)
  const listener = vi.fn()
  const watch = changes.watch(listener)
  log.warn('device-lost', 'lost', { errno: 77 })
  log.info('ready', 'ready')
  expect([warn.mock.calls, listener.mock.calls]).toEqual([[['device-lost', 'lost', { errno: 77 }]], []])
  await settle()
  watch.stop()
  changes.notify()
  await settle()
  expect(listener).toHaveBeenCalledOnce()
})
