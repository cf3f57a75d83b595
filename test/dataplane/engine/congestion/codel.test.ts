// When a queue that stays filled gets its signals.
import { expect, test } from 'vitest'
import {
  Codel,
  INTERVAL_MS,
  MAX_SIGNALS,
  MEMORY_MS,
  STANDING_MS,
} from '../../../../dataplane/engine/congestion/codel.ts'

/** Takes a turn of queue 0 every millisecond, and returns the number of signals. */
function signalsIn(codel: Codel, fromMs: number, lengthMs: number): number {
  let signals = 0
  for (let nowMs = fromMs; nowMs < fromMs + lengthMs; nowMs++) signals += codel.signalsDue(0, nowMs)
  return signals
}

test('a queue that runs empty in time gets no signal, however long it is used', () => {
  const codel = new Codel(1)
  for (let burst = 0; burst < 100; burst++) {
    expect(signalsIn(codel, burst * STANDING_MS, STANDING_MS)).toBe(0)
    codel.reset(0)
  }
})

test('a standing queue gets signals ever more often, and another queue gets none', () => {
  const codel = new Codel(2)
  expect(signalsIn(codel, 0, STANDING_MS + 1)).toBe(1)
  const first = signalsIn(codel, STANDING_MS + 1, 5 * INTERVAL_MS)
  const second = signalsIn(codel, STANDING_MS + 1 + 5 * INTERVAL_MS, 5 * INTERVAL_MS)
  expect(first).toBeGreaterThan(5)
  expect(second).toBeGreaterThan(2 * first)
  expect(codel.signalsDue(1, STANDING_MS + 1 + 10 * INTERVAL_MS)).toBe(0)
})

test('a queue that soon stands again continues with frequent signals, and one that has rested begins anew', () => {
  const lengthMs = STANDING_MS + 5 * INTERVAL_MS
  const signalsAfter = (restMs: number) => {
    const codel = new Codel(1)
    signalsIn(codel, 0, 2 * lengthMs)
    codel.reset(0)
    return signalsIn(codel, 2 * lengthMs + restMs, lengthMs)
  }
  const ofNewQueue = signalsIn(new Codel(1), 0, lengthMs)
  expect(signalsAfter(1)).toBeGreaterThan(ofNewQueue)
  expect(signalsAfter(MEMORY_MS)).toBe(ofNewQueue)
})

test('a worker that had no CPU for a minute does not make up for all signals', () => {
  const codel = new Codel(1)
  codel.signalsDue(0, 0)
  expect(codel.signalsDue(0, 60_000)).toBe(MAX_SIGNALS)
  expect(codel.signalsDue(0, 60_000)).toBeLessThanOrEqual(1)
})
