// A worker that was stalled sends nothing until it is resumed, or has waited long enough.
import { expect, test } from 'vitest'
import { MAX_PAUSE_MS, STALL_MS, StallDetector } from '../../../dataplane/worker/stall-detector.ts'

/** A detector with scripted clocks: `after` advances the monotonic clock and the wall clock separately. */
function scriptedDetector() {
  const now = { monotonic: 1000, wall: 1_600_000_000_000 }
  const detector = new StallDetector(now.monotonic, () => now.wall)
  const after = (monotonic: number, wall = monotonic) => {
    now.monotonic += monotonic
    now.wall += wall
    return [detector.check(now.monotonic), detector.isPaused]
  }
  return { detector, after }
}

test('a busy loop and sleeps of a second are not stalls', () => {
  const { after } = scriptedDetector()
  for (const ms of [0, 1, 1000, 1003, STALL_MS - 1]) expect(after(ms)).toEqual([null, false])
})

test('a process that was stopped pauses, once, and reports for how long it was stalled', () => {
  const { after } = scriptedDetector()
  expect(after(STALL_MS)).toEqual([STALL_MS, true])
  expect(after(10)).toEqual([null, true])
})

test('a worker pauses after a suspend, which only the wall clock shows', () => {
  const { after } = scriptedDetector()
  expect(after(3, 7_200_000)).toEqual([3, true])
})

test('a wall clock that is set back is not a stall, and does not hide one', () => {
  const { after } = scriptedDetector()
  expect(after(10, -10_800_000)).toEqual([null, false])
  expect(after(60_000, -10_800_000)).toEqual([60_000, true])
})

test('resume ends a pause', () => {
  const { detector, after } = scriptedDetector()
  after(STALL_MS)
  detector.resume()
  expect(after(10)).toEqual([null, false])
})

test('without a resume a pause ends after a time', () => {
  const { after } = scriptedDetector()
  after(STALL_MS)
  for (let waited = 1000; waited < MAX_PAUSE_MS; waited += 1000) expect(after(1000)).toEqual([null, true])
  expect(after(1000)).toEqual([null, false])
})

test('a second stall starts the pause again', () => {
  const { after } = scriptedDetector()
  after(STALL_MS)
  after(3000)
  expect(after(STALL_MS + 1)).toEqual([STALL_MS + 1, true])
  expect(after(3000)).toEqual([null, true])
})
