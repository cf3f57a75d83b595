// Dropped packets: by reason, in sum, and unknown where they are not counted.
import { expect, test } from 'vitest'
import { Counters } from '../../../../dataplane/engine/accounting/counters.ts'
import { DROP_REASON_NAMES } from '../../../../dataplane/index.ts'
import { dropCounts, droppedPackets } from '../../../../src/model/status/drop-counts.ts'

test('packets are summed over reasons and directions, with those that the kernel lost; bytes are not', () => {
  const counters = {
    'outbound.packets.read': 100,
    'outbound.dropped.no-route': 2,
    'inbound.dropped.vni-unknown': 3,
    'inbound.lost.rx-queue-full': 4,
    'outbound.dropped-bytes.no-route': 2900,
  }
  expect(droppedPackets({ counters })).toBe(9)
  const rows = dropCounts(counters).map(({ direction, reason, packets }) => [direction, reason, packets])
  expect(rows).toEqual([
    ['outbound', 'no-route', 2],
    ['inbound', 'rx-queue-full', 4],
    ['inbound', 'vni-unknown', 3],
  ])
})

test('an engine without drops has 0 for every reason', () => {
  const counters = new Counters().snapshot()
  expect([droppedPackets({ counters }), dropCounts(counters).length]).toEqual([0, 2 * DROP_REASON_NAMES.length])
})

test("the kernel's device reports numbers without reasons", () => {
  const counters = { 'outbound.dropped': 1, 'outbound.errors': 2, 'inbound.dropped': 0, 'inbound.errors': 0 }
  expect(droppedPackets({ counters })).toBe(3)
  expect(dropCounts(counters)).toMatchObject([
    { direction: 'outbound', reason: 'kernel', packets: 3, about: expect.stringContaining('no reason') },
    { direction: 'inbound', reason: 'kernel', packets: 0 },
  ])
})

test.each([{}, { 'outbound.packets.passed': 7 }])('drops are unknown with the counters %j', (counters) => {
  expect([droppedPackets({ counters }), dropCounts(counters)]).toEqual([null, []])
})
