// A worker in front of a slow card: what waits where, what is lost, and who gets which rate. The links and the clock are simulated.
import { describe, expect, test } from 'vitest'
import { MAX_SEND_QUEUE_BYTES } from '../../../../dataplane/driver/send-queues.ts'
import { Link } from '../../../support/engine/links.ts'
import { MSS, slowCard } from '../../../support/engine/slow-card.ts'

const ECT0 = 2
/** The share of a frame that is payload of TCP. */
const PAYLOAD_SHARE = MSS / (MSS + 62)

const pingOf = (node, peer = 0) => node.datagrams({ peer, perSecond: 100, bytes: 56 })
/** The longest delay of the last 100 pings. */
const delayOf = (ping) => Math.max(...ping.delaysMs.slice(-100))

function oneCard(megabits, options) {
  const card = new Link(megabits)
  return { card, node: slowCard([card, card], options) }
}

describe('a card that is the bottleneck', () => {
  test.for([
    [5, 40],
    [20, 15],
    [100, 10],
  ])('runs at its full %i Mbit/s, and a ping beside an upload takes less than %i ms', ([megabits, delayMs]) => {
    const { node } = oneCard(megabits)
    const ping = pingOf(node)
    const upload = node.upload({ windowBytes: 5000 * megabits + 100_000 })
    node.run(500)
    expect(node.rateOf(upload, 1700) / megabits).toBeGreaterThan(0.95 * PAYLOAD_SHARE)
    expect(delayOf(ping)).toBeLessThan(delayMs)
    expect(ping.lost).toEqual([])
    expect(node.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  })

  test('is shared equally by two peers, which do not take each other for other traffic', () => {
    const { node } = oneCard(20)
    const ping = pingOf(node)
    node.upload({ windowBytes: 150_000 })
    node.run(500)
    const late = node.upload({ peer: 1, windowBytes: 150_000 })
    node.run(2000)
    expect(node.rateOf(late, 1500)).toBeCloseTo(10 * PAYLOAD_SHARE, -0.4)
    expect(delayOf(ping)).toBeLessThan(20)
  })

  test('is used in full again when it becomes faster', () => {
    const { card, node } = oneCard(10)
    const upload = node.upload({ windowBytes: 200_000 })
    node.run(500)
    card.megabits = 200
    node.run(50)
    expect(node.rateOf(upload, 100)).toBeGreaterThan(0.95 * 200 * PAYLOAD_SHARE)
  })

  test('makes a heavy flow lose single segments, far apart', () => {
    const { node } = oneCard(20)
    const upload = node.upload({ windowBytes: 500_000 })
    node.run(2000)
    expect(upload.lost).toEqual([MSS, MSS, MSS])
    expect(node.counters.dropped('outbound', 'standing-queue').packets).toBe(3)
  })

  test('marks a heavy flow with ECN instead', () => {
    const { node } = oneCard(20)
    const upload = node.upload({ windowBytes: 500_000, tos: ECT0 })
    node.run(2000)
    expect(upload).toMatchObject({ lost: [], marks: 3 })
  })

  test('gets all that waits when the worker stops', () => {
    const { card, node } = oneCard(20)
    const flow = node.datagrams()
    for (let sent = 0; sent < 2000; sent++) flow.send(1)
    node.run(100)
    expect(node.turns.waitsForCard).toBe(true)
    node.turns.drain()
    expect(flow.arrived + card.queue.flatMap(({ packets }) => packets).length).toBe(2000)
  })
})

describe('datagrams', () => {
  test('a flood is cut to the rate of the card, waits for 100 ms, and delays no ping', () => {
    const { node } = oneCard(20)
    const ping = pingOf(node)
    const flood = node.datagrams({ perSecond: 3500 })
    node.run(3000)
    expect(flood.arrived / 3).toBeGreaterThan((0.97 * 2_500_000) / 1430)
    expect(flood.delaysMs.at(-1)).toBeCloseTo(100, -1.5)
    expect(node.counters.dropped('outbound', 'card-full').packets).toBeGreaterThan(3000)
    expect(ping.lost).toEqual([])
    expect(delayOf(ping)).toBeLessThan(15)
  })

  test('pings are not lost with a flood while the queue is long, as on a card below 1 Mbit/s', () => {
    const { card, node } = oneCard(0.9)
    const ping = pingOf(node)
    node.datagrams({ perSecond: 2000 })
    node.run(5000)
    node.turns.drain()
    expect(node.counters.dropped('outbound', 'card-full').packets).toBeGreaterThan(0)
    expect(
      ping.arrived + card.queue.flatMap(({ packets }) => packets).filter(({ length }) => length < 100).length,
    ).toBe(ping.sent)
  })

  test('a burst of 3,000 arrives whole', () => {
    const { node } = oneCard(100)
    const flow = node.datagrams()
    for (let sent = 0; sent < 3000; sent++) flow.send(1)
    node.run(500)
    expect(flow).toMatchObject({ arrived: 3000, lost: [] })
  })

  test.for([1, 200])(
    '%i flooding flows leave no more in the queue than the limit, also on a card below 1 Mbit/s',
    (flows) => {
      const { card, node } = oneCard(0.5)
      for (let flow = 0; flow < flows; flow++) node.datagrams({ peer: flow % 2, perSecond: 3000 / flows })
      node.run(2000)
      expect(card.maxQueuedBytes).toBeLessThan(1.2 * MAX_SEND_QUEUE_BYTES)
    },
  )
})

describe('holding back harms no one', () => {
  test.for([
    ['a slow class', 2],
    ['a dead peer', 0],
  ])('%s does not slow another peer, whose queue stays short', ([, megabits]) => {
    const node = slowCard([new Link(50), new Link(megabits)])
    node.datagrams({ peer: 1, perSecond: 5000 })
    node.upload({ peer: 1, windowBytes: 4_000_000 })
    node.run(500)
    const ping = pingOf(node)
    const upload = node.upload({ windowBytes: 400_000 })
    node.run(300)
    expect(node.rateOf(upload, 2000)).toBeGreaterThan(0.95 * 50 * PAYLOAD_SHARE)
    expect(upload.lost).toEqual([])
    expect(delayOf(ping)).toBeLessThan(10)
  })

  test('the bytes of a dead peer do not count for another peer on the same socket', () => {
    const node = slowCard([new Link(50), new Link(0)], { sockets: 1 })
    node.datagrams({ peer: 1, perSecond: 100 })
    node.run(1500)
    const upload = node.upload({ windowBytes: 400_000 })
    node.run(100)
    expect(node.rateOf(upload, 500)).toBeGreaterThan(0.95 * 50 * PAYLOAD_SHARE)
  })

  test.for([
    ['a deep', 500_000],
    ['a shallow', 50_000],
  ])(
    'other traffic with %s queue does not starve the tunnel, and the queue is short again after it',
    ([, windowBytes]) => {
      const { card, node } = oneCard(20)
      const ping = pingOf(node)
      const upload = node.upload({ windowBytes })
      node.run(500)
      const stop = node.otherTraffic(card, windowBytes)
      node.run(2000)
      expect(node.rateOf(upload, 4000)).toBeGreaterThan(0.4 * 20)
      stop()
      node.run(18_000)
      expect(delayOf(ping)).toBeLessThan(15)
    },
  )

  test('a card that needs a deep queue gets one', () => {
    const wifi = new Link(40, 8)
    const node = slowCard([wifi, wifi])
    const upload = node.upload({ windowBytes: 400_000 })
    expect(node.rateOf(upload, 9000)).toBeGreaterThan(0.95 * 40 * PAYLOAD_SHARE)
  })

  test('without memory for a backlog, nothing is held back or dropped', () => {
    const { node } = oneCard(20, { backlogBytes: 0 })
    const upload = node.upload()
    node.run(1000)
    expect(upload.lost).toEqual([])
    expect(node.counters.get('outbound.held-for-card')).toBe(0)
  })
})
