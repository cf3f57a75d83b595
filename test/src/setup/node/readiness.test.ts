// How long `init` and `join` wait for their services, and what ends the wait.
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { isForwarding } from '../../../../src/model/status/status-line.ts'
import { awaitAuxiliary, awaitNode, awaitService } from '../../../../src/setup/node/readiness.ts'
import type { ServiceManager } from '../../../../src/setup/services/service.ts'
import { status } from '../../../support/commands/doctor-facts.ts'
import { RecordingReport } from '../../../support/host/recording-report.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const TIMEOUT_MS = 120_000
const STARTING = status({ state: 'starting' })
const INTERRUPTED = new FlanneletteError('interrupted', 'stopped by SIGINT')

/** @param failures the time at which a service fails, by its name */
function host(failures: Readonly<Record<string, number>> = {}) {
  const clock = new VirtualClock()
  const controller = new AbortController()
  const services = {
    label: (name: string) => name,
    hasFailed: async (name: string) => clock.bootMs() >= (failures[name] ?? Infinity),
    lastLines: async (_name: string) => ['started with --etcd-password=hidden'],
  } as ServiceManager
  const report = new RecordingReport()
  const started = ['etcd', 'flannelette']
  const wait = { clock, signal: controller.signal, timeoutMs: TIMEOUT_MS, report, services, started }
  return { clock, report, wait, interruptAt: (atMs: number) => clock.after(atMs, () => controller.abort(INTERRUPTED)) }
}

describe('the node', () => {
  function outcomeOf({ clock, wait }: ReturnType<typeof host>, statusAt: (atMs: number) => DaemonStatus | null) {
    return clock.finish(awaitNode(wait, async () => statusAt(clock.bootMs()), isForwarding))
  }

  test.each([0, 3000, TIMEOUT_MS])('is found ready after %i ms', async (readyMs) => {
    const slow = host()
    expect(await outcomeOf(slow, (atMs) => (atMs < readyMs ? STARTING : status()))).toMatchObject({ state: 'ready' })
    expect(slow.clock.bootMs()).toBeLessThanOrEqual(1.1 * readyMs + 100)
  })

  test.each([
    [null, /does not answer/],
    [STARTING, /starting/],
  ])('times out with its last state', async (last, state) => {
    const stuck = host()
    const waiting = outcomeOf(stuck, (atMs) => (atMs < 1000 ? last : null))
    await expect(waiting).rejects.toMatchObject({ code: 'setup-timeout', message: expect.stringMatching(state) })
    expect(stuck.clock.bootMs()).toBe(TIMEOUT_MS)
  })

  test('is not awaited once the store has failed, whose log is printed without its secrets', async () => {
    const failing = host({ etcd: 1000 })
    await expect(outcomeOf(failing, () => STARTING)).rejects.toMatchObject({ code: 'setup-failed' })
    expect(failing.clock.bootMs()).toBeLessThan(2000)
    expect(failing.report.notes).toEqual([expect.stringContaining('etcd: started with')])
    expect(failing.report.notes[0]).not.toContain('hidden')
  })

  test('is not awaited if it was removed from the network', async () => {
    const conditions = [{ code: 'node-removed', message: 'removed' }] as unknown as DaemonStatus['conditions']
    await expect(outcomeOf(host(), () => ({ ...STARTING, conditions }))).rejects.toMatchObject({
      code: 'store-refused',
    })
  })

  test('is not awaited after Ctrl-C', async () => {
    const interrupted = host()
    interrupted.interruptAt(5000)
    await expect(outcomeOf(interrupted, () => STARTING)).rejects.toBe(INTERRUPTED)
  })
})

describe('the store', () => {
  const answeringFrom = (clock: VirtualClock, readyMs: number) => async () => {
    if (clock.bootMs() < readyMs) throw new FlanneletteError('store-unreadable', 'no leader', { retryable: true })
    return 'config'
  }
  const hanging = () => new Promise<never>(() => {})

  test('has the whole time limit for its start, and leaves no timer', async () => {
    const { clock, wait } = host()
    expect(await clock.finish(awaitService(wait, 'etcd', answeringFrom(clock, 110_000)))).toBe('config')
    expect(clock.timers).toBe(0)
  })

  test('times out with its last error', async () => {
    const { clock, wait } = host()
    await expect(clock.finish(awaitService(wait, 'etcd', answeringFrom(clock, Infinity)))).rejects.toMatchObject({
      code: 'setup-timeout',
      message: expect.stringContaining('no leader'),
    })
    expect(clock.timers).toBe(0)
  })

  test('is not asked again after a refusal', async () => {
    const refusal = new FlanneletteError('store-refused', 'refused')
    await expect(awaitService(host().wait, 'etcd', () => Promise.reject(refusal))).rejects.toBe(refusal)
  })

  test.each([
    ['setup-timeout', {}, Infinity],
    ['setup-failed', { etcd: 1000 }, Infinity],
    ['interrupted', {}, 1000],
  ])('ends a call that hangs with %s', async (code, failures, interruptMs) => {
    const { clock, wait, interruptAt } = host(failures)
    interruptAt(interruptMs)
    await expect(clock.finish(awaitService(wait, 'etcd', hanging))).rejects.toMatchObject({ code })
  })
})

describe('the name service', () => {
  function outcomeOf(readyMs: number, failures = {}) {
    const { clock, wait } = host(failures)
    return clock.finish(awaitAuxiliary(wait, 'names', async () => clock.bootMs() >= readyMs))
  }

  test('is awaited on a host where its start takes 90 s', async () => {
    expect(await outcomeOf(90_000)).toBe(true)
  })

  test('has not failed if it is still starting at the time limit', async () => {
    expect(await outcomeOf(Infinity)).toBe(false)
  })

  test('is not awaited once it has failed', async () => {
    await expect(outcomeOf(90_000, { names: 1000 })).rejects.toMatchObject({ code: 'setup-failed' })
  })
})
