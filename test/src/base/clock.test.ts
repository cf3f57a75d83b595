// The machine's clock, and delays that can be aborted.
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { countingOnlyWaits, delay, LONGEST_TIMER_MS, pausable, systemClock } from '../../../src/base/clock.ts'
import { exhaustFiles } from '../../support/host/this-process.ts'
import { settle, VirtualClock } from '../../support/host/virtual-clock.ts'

test('boot time is what the kernel says, suspend included', () => {
  const before = Number.parseFloat(readFileSync('/proc/uptime', 'latin1')) * 1000
  const now = systemClock().bootMs()
  expect(now).toBeGreaterThanOrEqual(before)
  expect(now - before).toBeLessThan(5000)
})

test('a timer fires once, after its delay', async () => {
  const clock = systemClock()
  const started = clock.bootMs()
  const fire = vi.fn(clock.bootMs)
  clock.after(30, fire)
  await vi.waitFor(() => expect(fire).toHaveBeenCalledOnce(), 10_000)
  // Boot time comes in steps of 10 ms.
  expect(fire.mock.results[0]!.value - started).toBeGreaterThanOrEqual(20)
})

test('the clock works without free file descriptors', async () => {
  const clock = systemClock()
  const before = clock.bootMs()
  exhaustFiles()
  await delay(clock, 30)
  expect(clock.bootMs() - before).toBeGreaterThanOrEqual(20)
})

test('a long delay is split into short timers', () => {
  const spy = vi.spyOn(globalThis, 'setTimeout')
  onTestFinished(() => spy.mockRestore())
  systemClock()
    .after(24 * 3600_000, vi.fn())
    .cancel()
  expect(spy).toHaveBeenCalledOnce()
  expect(spy.mock.lastCall![1]).toBeLessThanOrEqual(LONGEST_TIMER_MS)
})

test('a cancelled timer does not fire', async () => {
  const clock = systemClock()
  const fire = vi.fn()
  clock.after(1, fire).cancel()
  await delay(clock, 15)
  expect(fire).not.toHaveBeenCalled()
})

test('a delay ends by time, by its signal, and at once when that was aborted before', async () => {
  const clock = new VirtualClock()
  const control = new AbortController()
  const ended: string[] = []
  void delay(clock, 1000).then(() => ended.push('time'))
  void delay(clock, 5000, control.signal).then(() => ended.push('signal'))
  await clock.advance(1000)
  expect(ended).toEqual(['time'])
  control.abort()
  await settle()
  expect(ended).toEqual(['time', 'signal'])
  await delay(clock, 5000, control.signal)
  expect(clock.timers).toBe(0)
})

test('timers that become due during a pause fire once at its end, unless they were cancelled', async () => {
  const base = new VirtualClock()
  const clock = pausable(base)
  const fired: number[] = []
  const timers = [10, 20, 90].map((ms) => clock.after(ms, () => fired.push(ms)))
  clock.pause()
  await base.advance(50)
  expect(fired).toEqual([])
  timers[1]!.cancel()
  clock.resume()
  clock.resume()
  expect(fired).toEqual([10])
  await base.advance(50)
  expect(fired).toEqual([10, 90])
})

test('a timer that counts only waits is not shortened by the time in which the thread computes', async () => {
  const clock = new VirtualClock()
  const start = clock.bootMs()
  const busyMs = 7000
  const idleMs = () => Math.max(0, clock.bootMs() - start - busyMs)
  const fire = vi.fn()
  countingOnlyWaits(clock, idleMs).after(8000, fire)
  await clock.advance(busyMs + 7999)
  expect(fire).not.toHaveBeenCalled()
  await clock.advance(1)
  expect(fire).toHaveBeenCalledOnce()
})
