// When the guard of the engine's speed fails.
import { expect, test } from 'vitest'
import { judge } from '../../../bench/guard/verdict.ts'

const BASELINE = { fast: { udp: 200 }, slow: { udp: 100 } }

test.each([
  ['passes a loss of 19 % at once', 'fast', [162], true],
  ['fails a loss of 21 % after one rerun', 'fast', [158, 158], false],
  ['passes when only the first run is slow', 'fast', [20, 200], true],
  ['passes half of the lowest record on another machine', 'other', [50], true],
  ['fails a third of the lowest record on another machine', 'other', [33, 33], false],
  ['fails a measurement without a result', 'fast', [Number.NaN, Number.NaN], false],
])('%s', (_, machine, speeds, passed) => {
  let runs = 0
  expect(judge(BASELINE, machine, 'udp', () => speeds[runs++]!).passed).toBe(passed)
  expect(runs).toBe(speeds.length)
})

test('refuses a scenario without a record', () => {
  expect(() => judge(BASELINE, 'fast', 'tcp', () => 1)).toThrow('bench:guard -- record')
})
