// The token bucket, on the virtual clock.
import { expect, test } from 'vitest'
import { Budget } from '../../../src/gate/budget.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

test('refills at its rate, up to its burst', async () => {
  const clock = new VirtualClock()
  const budget = new Budget({ burst: 100, perSecond: 10 }, clock)
  budget.spend(70)
  await clock.advance(2000)
  expect(budget).toMatchObject({ left: 50, debtMs: 0 })
  await clock.advance(60_000)
  expect(budget.left).toBe(100)
})

test('tells when a debt is paid, whatever the wall clock does', async () => {
  const clock = new VirtualClock()
  const budget = new Budget({ burst: 100, perSecond: 10 }, clock)
  budget.spend(130)
  clock.stepWall(3_600_000)
  expect(budget).toMatchObject({ left: -30, debtMs: 3000 })
  await clock.advance(3000)
  expect(budget.debtMs).toBe(0)
})
