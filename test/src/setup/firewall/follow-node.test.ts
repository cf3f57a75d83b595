// When the firewall's service updates the rules, and what it logs.
import { expect, onTestFinished, test } from 'vitest'
import { followNode } from '../../../../src/setup/firewall/follow-node.ts'
import type { ManagedFirewall } from '../../../../src/setup/firewall/managed-firewall.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function runningService() {
  const clock = new VirtualClock()
  const controller = new AbortController()
  const host = { inputs: 'one peer', changes: 0, isChosen: true, isActive: true, isLocked: false, beforeLock: () => {} }
  const firewall = {
    name: 'firewalld',
    changes: { count: () => host.changes },
    isActive: async () => host.isActive,
  } as ManagedFirewall
  const updates: number[] = []
  const logged: string[] = []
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
    readInputs: async () => host.inputs,
    update: async () => updates.push(clock.bootMs()),
  })
  onTestFinished(() => controller.abort())
  return { clock, host, updates, logged, ended, controller }
}

test('the rules are updated at the start, within a second of a change, and otherwise every ten minutes', async () => {
  const { clock, host, updates } = runningService()
  await clock.advance(4500)
  host.inputs = 'two peers'
  await clock.advance(700_000)
  expect(updates).toEqual([0, 5000, 606_000])
})

test("a change of the firewall's own configuration causes an update", async () => {
  const { clock, host, updates } = runningService()
  await clock.advance(4500)
  host.changes++
  await clock.advance(5000)
  expect(updates).toEqual([0, 5000])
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
  const { clock, host, updates, logged } = runningService()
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
