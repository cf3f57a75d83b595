// When a worker is idle, and when it reports that packets move again.
import { expect, test } from 'vitest'
import { Counters, cellOf } from '../../../dataplane/engine/accounting/counters.ts'
import { IDLE_AFTER_MS, IdleDetector } from '../../../dataplane/worker/idle-detector.ts'

const COUNTS = ['outbound.packets.read', 'inbound.packets.read', 'outbound.probes', 'inbound.probes'] as const

test.each(COUNTS)('the first of %s after a pause is reported, no other', (name) => {
  const counters = new Counters()
  let nowMs = 0
  const detector = new IdleDetector(counters)
  const turn = (afterMs: number, packets: number) => {
    nowMs += afterMs
    counters.add(cellOf(name), packets)
    return { isReported: detector.check(nowMs), isIdle: detector.isIdle }
  }
  expect(turn(0, 0)).toEqual({ isReported: false, isIdle: true })
  expect(turn(1, 1)).toEqual({ isReported: true, isIdle: false })
  for (const packets of [1, 1, 0])
    expect(turn(IDLE_AFTER_MS - 1, packets)).toEqual({ isReported: false, isIdle: false })
  expect(turn(1, 0)).toEqual({ isReported: false, isIdle: true })
  expect(turn(1, 1)).toEqual({ isReported: true, isIdle: false })
  // The worker may sleep through the whole pause.
  expect(turn(IDLE_AFTER_MS, 1)).toEqual({ isReported: true, isIdle: false })
})
