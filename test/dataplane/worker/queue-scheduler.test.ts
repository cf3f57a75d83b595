// The order in which queues are served, for any order of wake-ups and any costs.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BULK, LIGHT, NO_QUEUE, QueueScheduler } from '../../../dataplane/worker/queue-scheduler.ts'

const QUEUES = 8
const QUANTUM = 100

/** A scheduler in which these queues have used their first quantum. */
function withBulk(...queues: number[]): QueueScheduler {
  const scheduler = new QueueScheduler(QUEUES, QUANTUM)
  for (const queue of queues) {
    scheduler.wake(queue)
    expect(scheduler.charge(LIGHT, QUANTUM)).toBe(true)
  }
  return scheduler
}

test('a queue that wakes up is light, and is listed once', () => {
  const scheduler = withBulk(0)
  for (const queue of [5, 0, 3, 5]) scheduler.wake(queue)
  const served: number[] = []
  for (; scheduler.next(LIGHT) !== NO_QUEUE; scheduler.emptied(LIGHT)) served.push(scheduler.next(LIGHT))
  expect([served, scheduler.next(BULK)]).toEqual([[5, 3], 0])
})

test('bulk queues take turns of one quantum', () => {
  const scheduler = withBulk(2, 4, 6)
  const served = Array.from({ length: 8 }, () => {
    const queue = scheduler.next(BULK)
    scheduler.charge(BULK, QUANTUM / 2)
    return queue
  })
  expect(served).toEqual([2, 2, 4, 4, 6, 6, 2, 2])
})

test('a bulk queue that has run empty is light when it wakes up', () => {
  const scheduler = withBulk(1)
  scheduler.emptied(BULK)
  expect(scheduler.hasWork).toBe(false)
  scheduler.wake(1)
  expect([scheduler.next(LIGHT), scheduler.credit(LIGHT), scheduler.next(BULK)]).toEqual([1, QUANTUM, NO_QUEUE])
})

test.for([0, 1, 7])('a queue that moves little stays light beside %i bulk queues, in any round', (bulk) => {
  const scheduler = withBulk(...Array.from({ length: bulk }, (_, index) => index + 1))
  let usedQuanta = 0
  for (let turn = 0; turn < 70_000; turn++) {
    scheduler.wake(0)
    if (scheduler.charge(LIGHT, 10)) usedQuanta += 1
    else scheduler.emptied(LIGHT)
    if (bulk > 0) scheduler.charge(BULK, QUANTUM)
    if (usedQuanta > 0) break
  }
  expect(usedQuanta).toBe(0)
})

test('a queue that always runs empty before its quantum ends gains no multiple of the share of a bulk queue', () => {
  const costs = fc.integer({ min: 1, max: QUANTUM - 1 })
  fc.assert(
    fc.property(fc.integer({ min: 1, max: QUEUES - 1 }), costs, (bulk, cost) => {
      const scheduler = withBulk(...Array.from({ length: bulk }, (_, index) => index + 1))
      const moved = Array.from({ length: QUEUES }, () => 0)
      for (let turn = 0; turn < 1000; turn++) {
        scheduler.wake(0)
        for (const lane of [LIGHT, BULK] as const) {
          const queue = scheduler.next(lane)
          if (queue === NO_QUEUE) continue
          const wanted = Math.min(queue === 0 ? cost : QUANTUM, scheduler.credit(lane))
          moved[queue]! += wanted
          if (!scheduler.charge(lane, wanted)) scheduler.emptied(lane)
        }
      }
      // One quantum as a light queue, and one turn as a bulk queue.
      expect(moved[0]).toBeLessThanOrEqual(2 * moved[1]! + 2 * QUANTUM)
    }),
  )
})
