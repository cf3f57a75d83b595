// When batches are retried after the kernel has refused them, and when they count as working again.
import { expect, test, vi } from 'vitest'
import { RefusedBatches } from '../../../../../src/daemon/backend/userspace/refused-batches.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

function refused() {
  const clock = new VirtualClock()
  const counts = { batchedPackets: 0, refusals: 0 }
  const calls = { forgetRefusals: vi.fn(), onAccepted: vi.fn() }
  const batches = new RefusedBatches({ clock, counts: () => ({ ...counts }), ...calls })
  function send(refusals: number): void {
    counts.batchedPackets += 100
    counts.refusals += refusals
    batches.sample()
  }
  send(1)
  return { clock, batches, send, ...calls }
}

test('batches are retried after a minute, and work again once they have left', async () => {
  const { clock, send, forgetRefusals, onAccepted } = refused()
  await clock.advance(59_000)
  send(0)
  expect(forgetRefusals).not.toHaveBeenCalled()
  await clock.advance(1000)
  expect(forgetRefusals).toHaveBeenCalledTimes(1)
  expect(onAccepted).not.toHaveBeenCalled()
  send(0)
  expect(onAccepted).toHaveBeenCalledTimes(1)
})

test('a lasting cause is retried every minute, and never counts as gone', async () => {
  const { clock, send, forgetRefusals, onAccepted } = refused()
  for (let minute = 0; minute < 3; minute++) {
    await clock.advance(60_000)
    send(1)
    send(0)
  }
  expect(forgetRefusals).toHaveBeenCalledTimes(3)
  expect(onAccepted).not.toHaveBeenCalled()
})

test('a change of the host retries at once, and leaves no timer', () => {
  const { clock, batches, forgetRefusals } = refused()
  batches.retry()
  batches.retry()
  expect(forgetRefusals).toHaveBeenCalledTimes(1)
  expect(clock.timers).toBe(0)
})

test('a stop cancels the retry', () => {
  const { clock, batches } = refused()
  batches.stop()
  expect(clock.timers).toBe(0)
})
