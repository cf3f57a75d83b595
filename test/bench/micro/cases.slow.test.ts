// A short run of the micro-benchmarks: every case handles the packets that it counts.
import { expect, test } from 'vitest'
import { CASES } from '../../../bench/micro/cases.ts'
import { measure } from '../../../bench/micro/measure.ts'

test.each(CASES)('$name: each run handles the packets that it is divided by', ({ prepare }) => {
  const { packets, countHandled } = prepare()
  expect(packets).toBeGreaterThan(0)
  for (let round = 0; round < 3; round++) expect(countHandled()).toBe(packets)
})

test('a measurement has a time, a margin, and sees what is left on the heap', async () => {
  const kept: number[][] = []
  const wasteful = { run: () => kept.push([kept.length, 1, 2, 3]), packets: 1 }
  const measured = await measure(wasteful, 0.05)
  expect(measured.nanosecondsPerPacket).toBeGreaterThan(0)
  expect(measured.marginPercent).toBeGreaterThanOrEqual(0)
  // A collection during each of the four attempts leaves no figure.
  await expect
    .poll(async () => (await measure(wasteful, 0.05)).heapBytesPerPacket ?? 0, { timeout: 25_000 })
    .toBeGreaterThan(30)
})
