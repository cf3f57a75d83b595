// The wait for a condition: its pauses, its last attempt, and its ends.
import { expect, test, vi } from 'vitest'
import { delay } from '../../../src/base/clock.ts'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { poll, retrying } from '../../../src/base/poll.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

const AWAY = new FlanneletteError('store-unreadable', 'away', { retryable: true })

test('a condition that holds needs no timer', async () => {
  expect(await poll({ clock: new VirtualClock() }, 1000, () => 'found')).toBe('found')
})

test('a pause is 100 ms and a tenth of the wait so far, and at most 2 s', async () => {
  const clock = new VirtualClock()
  const times: number[] = []
  await clock.finish(poll({ clock }, 60_000, () => void times.push(clock.bootMs())))
  expect(times.pop()).toBe(60_000)
  for (const [index, atMs] of times.slice(0, -1).entries()) {
    expect(times[index + 1]! - atMs).toBeCloseTo(Math.min(100 + atMs / 10, 2000))
  }
})

test('the result at the limit is the last one that was read', async () => {
  const clock = new VirtualClock()
  const waiting = poll(
    { clock },
    250,
    () => clock.bootMs(),
    () => false,
  )
  expect(await clock.finish(waiting)).toBe(250)
})

test('an attempt that outlasts the limit is not the last', async () => {
  const clock = new VirtualClock()
  const read = vi.fn<() => Promise<unknown>>().mockReturnValueOnce(delay(clock, 5000)).mockResolvedValue('found')
  expect(await clock.finish(poll({ clock }, 1000, read))).toBe('found')
})

test('the signal ends a pause at once', async () => {
  const clock = new VirtualClock()
  const controller = new AbortController()
  clock.after(30_001, () => controller.abort(AWAY))
  await expect(clock.finish(poll({ clock, signal: controller.signal }, Infinity, () => false))).rejects.toBe(AWAY)
  expect(clock.bootMs()).toBe(30_001)
  expect(clock.timers).toBe(0)
})

test('only a retryable error is retried, and only until the limit', async () => {
  const clock = new VirtualClock()
  const refusal = new FlanneletteError('store-refused', 'refused')
  const outcomeOf = (call: () => Promise<unknown>) => clock.finish(retrying({ clock }, 1000, call))
  await expect(outcomeOf(() => Promise.reject(refusal))).rejects.toBe(refusal)
  expect(clock.bootMs()).toBe(0)
  await expect(outcomeOf(() => Promise.reject(AWAY))).rejects.toBe(AWAY)
  expect(clock.bootMs()).toBe(1000)
  expect(await outcomeOf(vi.fn().mockRejectedValueOnce(AWAY).mockResolvedValue(null))).toBeNull()
})
