// When the status says that the network card limits the rate.
import { expect, test } from 'vitest'
import { CardWatch } from '../../../../../src/daemon/backend/userspace/card-watch.ts'

/** Returns a function that lets some seconds pass with that traffic, and returns the condition at their end. */
function watched() {
  const watch = new CardWatch()
  const counters = { 'outbound.held-for-card': 0, 'outbound.packets.passed': 0, 'outbound.bytes.passed': 0 }
  let nowMs = 0
  watch.check(counters, nowMs, 'eth0')
  return (seconds, packets, held) => {
    nowMs += 1000 * seconds
    counters['outbound.held-for-card'] += held
    counters['outbound.packets.passed'] += packets
    counters['outbound.bytes.passed'] += 1250 * packets
    return watch.check(counters, nowMs, 'eth0')
  }
}

test('it begins after a second of held packets, names the highest rate, and ends five seconds after the last', () => {
  const pass = watched()
  expect(pass(1, 9300, 9000)).toEqual({ code: 'card-limited', subject: 'eth0', data: { megabitsPerSecond: 93 } })
  expect(pass(1, 2000, 2000)?.data).toEqual({ megabitsPerSecond: 93 })
  expect(pass(4, 0, 0)).not.toBeNull()
  expect(pass(1, 0, 0)).toBeNull()
})

test.for([
  ['a short burst among much other traffic', 1, 100_000, 1000],
  ['a few packets', 1, 40, 40],
  ['a transfer at an unknown time since the last reading', 60, 9000, 9000],
])('%s raises nothing', ([, seconds, packets, held]) => {
  expect(watched()(seconds, packets, held)).toBeNull()
})
