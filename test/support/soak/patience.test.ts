// When a problem fails a soak.
import { expect, test } from 'vitest'
import { VirtualClock } from '../host/virtual-clock.ts'
import type { Problem } from './checks.ts'
import { awaitNoProblem } from './patience.ts'

/** Resolves with `passed` or the failure. `textAt` returns the problem at a second of the calm period, if there is one. */
async function outcome(textAt: (second: number) => string | null): Promise<string> {
  const clock = new VirtualClock()
  const begunMs = clock.bootMs()
  const find = async (): Promise<Problem[]> => {
    const text = textAt((clock.bootMs() - begunMs) / 1000)
    return text === null ? [] : [{ check: 'one holder', text }]
  }
  const ignore = () => {}
  const ended = awaitNoProblem(ignore, find, clock).then(() => 'passed', String)
  await clock.advance(600_000)
  return ended
}

test('a problem that ends within its limit passes, and one that outlasts it fails', async () => {
  expect(await outcome((second) => (second < 85 ? 'twice' : null))).toBe('passed')
  expect(await outcome((second) => (second < 100 ? 'twice' : null))).toBe('Error: one holder: twice')
})

test('problems that take turns fail when the calm period is over', async () => {
  const inTurns = (second: number) => `problem ${Math.floor(second / 30) % 2}`
  expect(await outcome((second) => (second < 400 ? inTurns(second) : null))).toBe('passed')
  expect(await outcome(inTurns)).toBe('Error: one holder: problem 0')
})
