// What a worker asks of its thread before it waits, by the traffic of its last turn.
import { expect, test } from 'vitest'
import { DEFAULT_SLICE, PAUSE_US, SHORT_SLICE_US, TrafficPacer } from '../../../dataplane/worker/traffic-pacer.ts'

const QUIET = { isShort: false, hasPassedTransfer: false, hasEndedBurst: false }

/** Returns a function that waits after such traffic, and returns the calls. */
function paced() {
  const calls: string[] = []
  const traffic = { ...QUIET }
  const thread = {
    setTimeSlice: (microseconds: number) => calls.push(`slice ${microseconds}`),
    yieldCpu: () => void calls.push('yield'),
    pause: (microseconds: number) => void calls.push(`pause ${microseconds}`),
  }
  const pacer = new TrafficPacer({ wait: (waits, timeoutMs) => waits.wait(timeoutMs) }, thread, traffic)
  return (last: Partial<typeof QUIET>, { ready = 0, timeoutMs = 1000 } = {}) => {
    Object.assign(traffic, QUIET, last)
    const wait = (ms: number) => {
      calls.push(`wait ${ms}`)
      return ready
    }
    expect(pacer.wait({ wait }, timeoutMs)).toBe(ready)
    return calls.splice(0)
  }
}

test('without a transfer it only waits', () => {
  expect(paced()({})).toEqual(['wait 1000'])
})

test('the slice is short as long as the turns are, and a request is followed by a yield', () => {
  const after = paced()
  expect(after({ isShort: true, hasPassedTransfer: true })).toEqual([`slice ${SHORT_SLICE_US}`, 'yield', 'wait 1000'])
  expect(after({ isShort: true })).toEqual(['wait 1000'])
  expect(after({})).toEqual([`slice ${DEFAULT_SLICE}`, 'wait 1000'])
})

test('after a burst it pauses, unless packets wait or segments are held', () => {
  const after = paced()
  expect(after({ hasEndedBurst: true })).toEqual(['wait 0', `pause ${PAUSE_US}`, 'wait 1000'])
  expect(after({ hasEndedBurst: true }, { ready: 1 })).toEqual(['wait 0'])
  expect(after({ hasEndedBurst: true }, { timeoutMs: 0 })).toEqual(['wait 0'])
})
