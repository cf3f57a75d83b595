// When the guard of the engine's speed fails.
import { expect, test } from 'vitest'
import { evaluate } from '../../../bench/guard/verdict.ts'

const timing = (speed: number, loopNs = 100) => ({ engineNs: loopNs / speed, loopNs })
const BASELINE = { fast: { udp: timing(200) }, slow: { udp: timing(100) } }

test.each([
  ['passes a loss of 19 % at once', 'fast', [162], true],
  ['fails a loss of 21 % after one rerun', 'fast', [158, 158], false],
  ['passes when only the first run is slow', 'fast', [20, 200], true],
  ['passes half of the lowest record on another machine', 'other', [50], true],
  ['fails a third of the lowest record on another machine', 'other', [33, 33], false],
  ['fails a measurement without a result', 'fast', [Number.NaN, Number.NaN], false],
])('%s', (_, machine, speeds, passed) => {
  let runs = 0
  expect(evaluate(BASELINE, machine, 'udp', () => timing(speeds[runs++]!)).passed).toBe(passed)
  expect(runs).toBe(speeds.length)
})

test('has the wide limit while the loop itself is slow', () => {
  expect(evaluate(BASELINE, 'fast', 'udp', () => timing(140, 130))).toMatchObject({ leastShare: 0.4, passed: true })
})

test('refuses a scenario without a record', () => {
  expect(() => evaluate(BASELINE, 'fast', 'tcp', () => timing(1))).toThrow('bench:part -- guard record')
})
