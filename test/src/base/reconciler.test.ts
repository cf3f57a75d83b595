// When a reconciler checks: after a kick, after an interval, sooner while something is wrong, and never twice at a time.
import { describe, expect, test } from 'vitest'
import { type CheckResult, Reconciler, type ReconcilerOptions, reconcile } from '../../../src/base/reconciler.ts'
import { SerialQueue } from '../../../src/base/serial-queue.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

function reconciler(options: Partial<ReconcilerOptions> = {}) {
  const clock = new VirtualClock()
  const checks: number[] = []
  const watch = { kick: () => {}, stopped: 0 }
  const host: { found: CheckResult } = { found: 'in-sync' }
  const loop = new Reconciler({
    clock,
    intervalMs: 10_000,
    restMs: 500,
    retryMs: 1000,
    watch: (kick) => {
      watch.kick = kick
      return { stop: () => watch.stopped++ }
    },
    check: async () => {
      checks.push(clock.bootMs())
      return host.found
    },
    ...options,
  })
  return { clock, checks, watch, host, loop }
}

const probed = (isIntact: () => boolean) => ({ probe: { everyMs: 1000, isIntact }, intervalMs: 30_000, restMs: 1000 })

describe('a reconciler', () => {
  test('checks after each interval without any kick', async () => {
    const { clock, checks } = reconciler()
    await clock.advance(30_000)
    expect(checks).toEqual([10_000, 20_000, 30_000])
  })

  test('returns to the multiples of its interval after a kick, if it is aligned', async () => {
    const { clock, checks, watch } = reconciler({ isAligned: true })
    await clock.advance(3000)
    watch.kick()
    await clock.advance(20_000)
    expect(checks).toEqual([3000, 10_000, 20_000])
  })

  test('waits for its idle time only while all is in sync', async () => {
    const { clock, checks, watch, host } = reconciler({ idleMs: 100_000 })
    await clock.advance(120_000)
    host.found = 'retry'
    watch.kick()
    await clock.advance(25_000)
    expect(checks).toEqual([10_000, 110_000, 120_000, 121_000, 123_000, 127_000, 135_000, 145_000])
  })

  test('checks at once after a kick, and rests between two checks however often it is kicked', async () => {
    const { clock, checks, watch } = reconciler()
    await clock.advance(1000)
    for (let turn = 0; turn < 10; turn++) {
      watch.kick()
      await clock.advance(100)
    }
    expect(checks).toEqual([1000, 1500, 2000])
  })

  test('retries with growing delays up to the interval, and returns to the interval when all is well', async () => {
    const { clock, checks, watch, host } = reconciler()
    host.found = 'retry'
    watch.kick()
    await clock.advance(20_000)
    expect(checks).toEqual([0, 1000, 3000, 7000, 15_000])
    host.found = 'in-sync'
    await clock.advance(20_000)
    expect(checks.slice(5)).toEqual([25_000, 35_000])
  })

  test('takes the delay that a check asks for, unless it is kicked before', async () => {
    const { clock, checks, watch, host } = reconciler()
    host.found = { retryInMs: 3000 }
    watch.kick()
    await clock.advance(7000)
    expect(checks).toEqual([0, 3000, 6000])
    watch.kick()
    await clock.advance(3000)
    expect(checks.slice(3)).toEqual([7000, 10_000])
  })

  test('checks only after kicks where the interval is infinite', async () => {
    const { clock, checks, loop } = reconciler({ intervalMs: Number.POSITIVE_INFINITY })
    await clock.advance(100_000)
    loop.kick()
    await clock.advance(100_000)
    expect(checks).toEqual([100_000])
    expect(clock.timers).toBe(0)
  })

  test('checks once for each failing probe, and not while the probe passes', async () => {
    const state = { isIntact: true }
    const { clock, checks } = reconciler(probed(() => state.isIntact))
    await clock.advance(3000)
    expect(checks).toEqual([])
    state.isIntact = false
    await clock.advance(3000)
    expect(checks).toEqual([4000, 5000, 6000])
  })

  test('a kick during a check causes another one after the rest', async () => {
    const { clock, checks, watch } = reconciler({
      check: async () => {
        checks.push(clock.bootMs())
        if (checks.length === 1) watch.kick()
        return 'in-sync'
      },
    })
    watch.kick()
    await clock.advance(5000)
    expect(checks).toEqual([0, 500])
  })

  test('checks now when it is told to, in turn with other work of its queue', async () => {
    const queue = new SerialQueue()
    const { checks, loop } = reconciler({ queue })
    let release = () => {}
    const work = queue.run(() => new Promise<void>((resolve) => (release = resolve)))
    const ran = loop.run()
    await Promise.resolve()
    expect(checks).toEqual([])
    release()
    await Promise.all([work, ran])
    expect(checks).toEqual([0])
  })

  test('stops with its watch and its timers, after the check that is under way', async () => {
    let release = (_: CheckResult) => {}
    const { clock, loop, watch } = reconciler({
      ...probed(() => false),
      check: () => new Promise((resolve) => (release = resolve)),
    })
    watch.kick()
    await clock.advance(0)
    let isStopped = false
    const stopped = loop.stop().then(() => (isStopped = true))
    await clock.advance(0)
    expect(isStopped).toBe(false)
    release('in-sync')
    await stopped
    watch.kick()
    await clock.advance(60_000)
    expect([watch.stopped, clock.timers]).toEqual([1, 0])
  })
})

test('a burst of kicks causes one check, and a stop cancels the check of a pending kick', async () => {
  const { clock, checks, loop } = reconciler()
  for (let kick = 0; kick < 5; kick++) loop.kick()
  await clock.advance(6000)
  loop.kick()
  await loop.stop()
  await clock.advance(60_000)
  expect(checks).toEqual([0])
})

describe('a loop that is awaited', () => {
  test('ends with the error of a check, and leaves no timer', async () => {
    const clock = new VirtualClock()
    const failure = new Error('the connection broke')
    const check = async () => (clock.bootMs() < 2000 ? 'in-sync' : Promise.reject(failure))
    const loop = reconcile({ clock, signal: new AbortController().signal, intervalMs: 1000, check })
    await expect(clock.finish(loop)).rejects.toBe(failure)
    expect(clock.timers).toBe(0)
  })

  test('finishes the check that is under way at its signal', async () => {
    const clock = new VirtualClock()
    const controller = new AbortController()
    const check = () => new Promise<CheckResult>((resolve) => clock.after(700, () => resolve('in-sync')))
    clock.after(100, () => controller.abort())
    await clock.finish(reconcile({ clock, signal: controller.signal, intervalMs: 1000, check }))
    expect(clock.bootMs()).toBe(700)
    expect(clock.timers).toBe(0)
  })
})
