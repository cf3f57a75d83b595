// How long turns stay short after requests, on a clock that the test moves.
import { expect, test } from 'vitest'
import { Traffic } from '../../../dataplane/worker/traffic.ts'

/** The spans of short turns, when a transfer has a turn in each millisecond outside `pause`. */
function shortSpans(requestsAtMs: readonly number[], pause = [0, 0]) {
  const traffic = new Traffic()
  const edges: number[] = []
  for (let nowMs = 0; nowMs < 10_000; nowMs++) {
    if (nowMs >= pause[0]! && nowMs < pause[1]!) continue
    const wasShort = traffic.isShort
    traffic.beginTurn(nowMs, requestsAtMs.includes(nowMs) ? 1 : 0)
    traffic.endTurn(500, true)
    if (traffic.isShort !== wasShort) edges.push(nowMs)
  }
  return edges.join(' ').replace(/(\d+) (\d+)/g, '$1-$2')
}

test.for([
  ['one request', [100], '100-120'],
  ['the few messages with which a connection starts', [100, 102, 105], '100-125'],
  ['a ping each second', [1000, 2000, 3000, 4000], '1000-1020 2000-6000'],
  ['an exchange of several packets each second', [1000, 1001, 2000, 2001, 3000, 3001], '1000-1021 2000-4998'],
  ['requests that are too rare', [1000, 3000, 5000], '1000-1020 3000-3020 5000-5020'],
] as const)('short turns after %s', ([, requests, spans]) => {
  expect(shortSpans(requests)).toBe(spans)
})

test('a new transfer knows nothing of the requests beside the one before', () => {
  expect(shortSpans([1000, 2000, 2500], [2100, 2400])).toBe('1000-1020 2000-2400 2500-2520')
})
