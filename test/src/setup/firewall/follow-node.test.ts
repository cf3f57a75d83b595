// When the firewall's service updates the rules, and what it logs.
import { expect, onTestFinished, test } from 'vitest'
import { followNode } from '../../../../src/setup/firewall/follow-node.ts'
import type { ManagedFirewall } from '../../../../src/setup/firewall/managed-firewall.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function runningService({ isUnit = false } = {}) {
  const clock = new VirtualClock()
  const controller = new AbortController()
  const host = { isRequested: false, isChosen: true, isActive: true, isLocked: false, beforeLock() {}, inUpdate() {} }
  const firewall = { name: 'firewalld', isActive: async () => host.isActive } as ManagedFirewall
  const updates: number[] = []
  const logged: string[] = []
  let kick = () => {}
  const ended = followNode({
    clock,
    signal: controller.signal,
    log: (line) => logged.push(line),
    exclusively: async (work) => {
      if (host.isLocked) throw new Error('a command runs')
      host.beforeLock()
      await work()
    },
    readFirewall: () => (host.isChosen ? firewall : null),
    watch(onChange) {
      kick = onChange
      return { stop() {} }
    },
    takeRequest() {
      const { isRequested } = host
      host.isRequested = false
      return isRequested
    },
    async update() {
      updates.push(clock.bootMs())
      host.inUpdate()
    },
    standBy: async () => isUnit,
  })
  onTestFinished(() => controller.abort())
  return { clock, host, updates, logged, ended, controller, kick: () => kick() }
}

test('the rules are updated at the start and after each request, within five seconds if the watch misses it', async () => {
  const { clock, host, updates, kick } = runningService()
  await clock.advance(4500)
  host.isRequested = true
  kick()
  await clock.advance(1000)
  host.isRequested = true
  await clock.advance(700_000)
  expect(updates).toEqual([0, 4500, 9500])
})

test('as a unit the service exits after the update, but first serves a request that came meanwhile', async () => {
  const { clock, host, updates, ended } = runningService({ isUnit: true })
  host.inUpdate = () => Object.assign(host, { isRequested: updates.length === 1 })
  await clock.finish(ended)
  expect([updates, host.isRequested, clock.timers]).toEqual([[0, 1000], false, 0])
})

test('a command that holds the lock delays the update without a line in the log', async () => {
  const { clock, host, updates, logged } = runningService()
  host.isLocked = true
  await clock.advance(30_500)
  host.isLocked = false
  await clock.advance(1000)
  expect(updates).toEqual([31_000])
  expect(logged).toEqual([])
})

test('a stopped firewall is logged once, and gets its rules within 15 s of its start', async () => {
  const { clock, host, updates, logged } = runningService({ isUnit: true })
  host.isActive = false
  await clock.advance(61_000)
  host.isActive = true
  await clock.advance(15_000)
  expect(updates).toEqual([75_000])
  expect(logged).toHaveLength(1)
})

test('no rule is added after a leave that has run just before the lock was taken', async () => {
  const { clock, host, updates, ended } = runningService()
  host.beforeLock = () => Object.assign(host, { isChosen: false })
  await clock.finish(ended)
  expect(updates).toEqual([])
  expect(clock.timers).toBe(0)
})

test('the signal ends the service at once', async () => {
  const { clock, controller, ended } = runningService()
  await clock.advance(500)
  controller.abort()
  await ended
  expect(clock.timers).toBe(0)
})
