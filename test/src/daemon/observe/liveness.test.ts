// The heartbeat of a daemon.
import { expect, onTestFinished, test, vi } from 'vitest'
import { Liveness } from '../../../../src/daemon/observe/liveness.ts'

test('no beat is sent while one part does not answer, and that part is asked only once', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const liveness = new Liveness()
  const answers: (() => void)[] = []
  const beat = vi.fn()
  liveness.watch(() => undefined)
  const stop = liveness.every(1000, beat)
  await vi.advanceTimersByTimeAsync(2000)
  expect(beat).toHaveBeenCalledTimes(2)

  liveness.watch(() => new Promise((resolve) => answers.push(resolve)))
  await vi.advanceTimersByTimeAsync(5000)
  expect([beat.mock.calls.length, answers.length]).toEqual([2, 1])
  answers[0]!()
  await vi.advanceTimersByTimeAsync(1000)
  expect([beat.mock.calls.length, answers.length]).toEqual([3, 2])

  stop()
  answers[1]!()
  await vi.advanceTimersByTimeAsync(5000)
  expect(beat).toHaveBeenCalledTimes(3)
})
