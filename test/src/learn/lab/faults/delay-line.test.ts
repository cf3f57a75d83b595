// The queue of the delay line, on a clock that the test sets.
import { expect, test } from 'vitest'
import { DelayQueue, type Shape } from '../../../../../src/learn/lab/faults/delay-line.ts'
import { shapeOf } from '../../../../../src/learn/lab/faults/shaping.ts'

/** Adds numbered frames of 10,000 bits at time 0; returns `NUMBER@MS` of each delivery. */
function deliveries(part: Partial<Shape>, frames: number, randoms: number[] = []) {
  const sent: string[] = []
  let nowMs = 0
  const send = (frame: Uint8Array) => sent.push(`${frame[0]}@${Math.round(nowMs)}`) > 0
  const queue = new DelayQueue(shapeOf([part]), send, () => randoms.shift() ?? 0.5)
  for (let number = 1; number <= frames; number++) queue.add(new Uint8Array(1250).fill(number), 0)
  for (; nowMs < 1000; nowMs += 0.25) queue.sendDue(nowMs)
  return { sent, dropped: queue.dropped }
}

test('delays do not add up', () => {
  expect(deliveries({ delayMs: 20 }, 2).sent).toEqual(['1@20', '2@20'])
})

test('jitter keeps the order', () => {
  expect(deliveries({ jitterMs: 100 }, 3, [0, 0.5, 0, 0.1, 0, 0.9]).sent).toEqual(['1@50', '2@50', '3@90'])
})

test('a reordered frame skips the queue', () => {
  expect(deliveries({ reorderPercent: 25 }, 2, [0.26, 0, 0.24]).sent).toEqual(['2@0', '1@10'])
})

test('a rate spaces frames, and the full queue counts what it drops', () => {
  const { sent, dropped } = deliveries({ bitsPerSecond: 1e6 }, 40)
  expect([sent[0], sent.at(-1), dropped]).toEqual(['1@10', '32@320', 8])
})
