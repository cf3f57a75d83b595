// The state of a peer follows from its counters; an answer that is merely late does not make it silent.
import { expect, test } from 'vitest'
import type { PeerTraffic } from '../../../dataplane/index.ts'
import { PeerWatch, UNANSWERED_MS, UNANSWERED_PACKETS } from '../../../src/status/peer-watch.ts'

const PEER = 0xc0000202
const NOTHING: PeerTraffic = {
  sentPackets: 0,
  sentBytes: 0,
  lastSentMs: 0,
  receivedPackets: 0,
  receivedBytes: 0,
  lastReceivedMs: 0,
}

function watchOne() {
  const watch = new PeerWatch()
  return (nowMs: number, seen: Partial<PeerTraffic>) =>
    watch.update(new Map([[PEER, { ...NOTHING, ...seen }]]), nowMs).get(PEER)
}

test('a peer without packets is idle', () => {
  expect(watchOne()(1000, {})).toBe('idle')
})

test('a peer that sends and receives is active, and idle after a while', () => {
  const stateAt = watchOne()
  const seen = { sentPackets: 9, lastSentMs: 900, receivedPackets: 9, lastReceivedMs: 950 }
  expect(stateAt(1000, seen)).toBe('active')
  expect(stateAt(100_000, seen)).toBe('idle')
})

test('a peer without an answer is sending at first, and no-answer after a while', () => {
  const stateAt = watchOne()
  expect(stateAt(1000, { sentPackets: 1, lastSentMs: 990 })).toBe('sending')
  const seen = { sentPackets: UNANSWERED_PACKETS, lastSentMs: 1000 + UNANSWERED_MS }
  expect(stateAt(999 + UNANSWERED_MS, seen)).toBe('sending')
  expect(stateAt(1000 + UNANSWERED_MS, seen)).toBe('no-answer')
})

test('a few unanswered packets do not make a peer silent', () => {
  const stateAt = watchOne()
  const seen = { sentPackets: UNANSWERED_PACKETS - 1, lastSentMs: 20_000 }
  stateAt(1000, seen)
  expect(stateAt(20_000, seen)).toBe('sending')
})

test('a peer that stops answering is no-answer until a packet is received', () => {
  const stateAt = watchOne()
  const before = { receivedPackets: 50, lastReceivedMs: 1000 }
  expect(stateAt(1000, { ...before, sentPackets: 50, lastSentMs: 1000 })).toBe('active')
  stateAt(2000, { ...before, sentPackets: 60, lastSentMs: 2000 })
  expect(stateAt(13_000, { ...before, sentPackets: 90, lastSentMs: 13_000 })).toBe('no-answer')
  expect(stateAt(14_000, { receivedPackets: 51, lastReceivedMs: 13_900, sentPackets: 91, lastSentMs: 14_000 })).toBe(
    'active',
  )
})

test('a peer to which nothing is sent any more becomes idle', () => {
  const stateAt = watchOne()
  const seen = { sentPackets: 90, lastSentMs: 1000 }
  stateAt(1000, seen)
  expect(stateAt(12_000, seen)).toBe('no-answer')
  expect(stateAt(32_000, seen)).toBe('idle')
})

test('a peer that was removed and added starts without history', () => {
  const watch = new PeerWatch()
  watch.update(new Map([[PEER, { ...NOTHING, sentPackets: 90, lastSentMs: 1000 }]]), 1000)
  watch.update(new Map(), 2000)
  const again = new Map([[PEER, { ...NOTHING, sentPackets: 9, lastSentMs: 20_000 }]])
  expect(watch.update(again, 20_000).get(PEER)).toBe('sending')
})

test('the offset of the wall clock stays the same until the clock is set', () => {
  const watch = new PeerWatch()
  expect([5000, 5000.4, 4100, 9000, 8999].map((measuredMs) => watch.wallOffset(measuredMs))).toEqual([
    5000, 5000, 5000, 9000, 9000,
  ])
})
