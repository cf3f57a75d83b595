// The delays of a back-off: doubled up to a maximum, shortened by jitter, and the first again after a reset.
import { expect, test } from 'vitest'
import { Backoff, backoffMs } from '../../../src/base/backoff.ts'

const RANGE = { firstMs: 100, maxMs: 500 }
const delays = (backoff: Backoff, count: number) => Array.from({ length: count }, () => backoff.next())

test('doubles the delay up to the maximum, and starts again after a reset', () => {
  const backoff = new Backoff(RANGE)
  expect([delays(backoff, 5), backoff.failures]).toEqual([[100, 200, 400, 500, 500], 5])
  backoff.reset()
  expect([delays(backoff, 2), backoff.failures]).toEqual([[100, 200], 2])
})

test('shortens each delay by its jitter, without slowing the growth', () => {
  expect(delays(new Backoff({ ...RANGE, jitter: 0.5, random: () => 0.5 }), 4)).toEqual([75, 150, 300, 375])
})

test('grows from the present delay when the maximum is raised, and falls to a lower one at once', () => {
  const backoff = new Backoff(RANGE)
  delays(backoff, 10)
  expect([backoff.next(3000), backoff.next(3000), backoff.next(3000), backoff.next()]).toEqual([500, 1000, 2000, 500])
})

test('gives a caller that counts failures the same delays, however many there are', () => {
  const counted = Array.from({ length: 2000 }, (_, index) => backoffMs(RANGE, index + 1))
  expect(counted).toEqual(delays(new Backoff(RANGE), 2000))
})
