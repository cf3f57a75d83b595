// Every flow gets its share of a slow card, with any number of peers and workers. The links and the clock are simulated.
import { describe, expect, test } from 'vitest'
import { MAX_SEND_QUEUE_BYTES } from '../../../../dataplane/driver/send-queues.ts'
import { maxBacklogBytes, queueMemory } from '../../../../src/daemon/backend/userspace/queue-memory.ts'
import { FairLink, Link } from '../../../support/engine/links.ts'
import { MSS, slowCard } from '../../../support/engine/slow-card.ts'

/** The share of a frame that is payload of TCP. */
const PAYLOAD_SHARE = MSS / (MSS + 62)
/** Datagrams of the default size in each second, for each Mbit/s on the link. */
const PER_MEGABIT = 125_000 / 1430
const MIB = 2 ** 20

const times = (count, make) => Array.from({ length: count }, (_, index) => make(index))
const sum = (values) => values.reduce((total, value) => total + value, 0)
const pingOf = (node) => node.datagrams({ perSecond: 20, bytes: 56 })
const longestOfLast = (flow, count) => Math.max(...flow.delaysMs.slice(-count))

describe.for([1, 2])('%i workers', (workers) => {
  test.for([
    [50, 4096, 100],
    [50, 256, 100],
    [250, 4096, 400],
    [250, 256, 400],
  ])(
    '%i busy peers of a host with %i MiB all get their share, and a ping takes less than %i ms',
    ([peers, mebibytes, delayMs]) => {
      const card = new Link(20)
      const backlogBytes = maxBacklogBytes(queueMemory(mebibytes * MIB, 1), workers)
      const node = slowCard(Array(peers).fill(card), { workers, backlogBytes })
      const uploads = times(peers, (peer) => node.upload({ peer, windowBytes: 8000, segments: 2 }))
      const ping = pingOf(node)
      node.run(3000)
      card.maxQueuedBytes = 0
      const rates = node.ratesOf(uploads, 4000)
      expect(sum(rates)).toBeGreaterThan(0.95 * 20 * PAYLOAD_SHARE)
      expect(Math.min(...rates)).toBeGreaterThan((0.3 * 20) / peers)
      expect(longestOfLast(ping, 40)).toBeLessThan(delayMs)
      expect(ping.lost).toEqual([])
      expect(card.maxQueuedBytes).toBeLessThan(MAX_SEND_QUEUE_BYTES / 2)
      expect(node.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
    },
  )

  test.for([
    ['a FIFO', Link, 0, 1.2],
    ['a fair qdisc', FairLink, 0, 1.2],
    ['a FIFO, to another peer', Link, 1, 1.5],
  ])('beside a flood in %s, TCP gets half of the card and a reply a third', ([, Card, peer, slack]) => {
    const card = new Card(20)
    const node = slowCard([card, card], { workers })
    const flood = node.datagrams({ peer, perSecond: 24 * PER_MEGABIT })
    const upload = node.upload({ windowBytes: 100_000, segments: 4 })
    const reply = node.upload({ windowBytes: 0, segments: 36 })
    node.run(3000)
    expect(node.rateOf(upload, 2000)).toBeGreaterThan(0.9 * 10 * PAYLOAD_SHARE)
    expect(longestOfLast(flood, 100)).toBeLessThan(120)
    reply.send(36 * MSS)
    const fairMs = (36 * MSS) / PAYLOAD_SHARE / (2500 / 3)
    node.run(slack * fairMs)
    expect(reply.arrived).toBe(36 * MSS)
  })

  test.for([
    [4, 10],
    [40, 100],
    [10, 30],
  ])('a video of 1 Mbit/s beside %i uploads on %i Mbit/s waits briefly, and loses nothing', ([count, megabits]) => {
    const node = slowCard([new Link(megabits)], { workers })
    times(count, () => node.upload({ windowBytes: 100_000, segments: 8 }))
    const video = node.datagrams({ perSecond: PER_MEGABIT, together: 3 })
    node.run(1500)
    times(12, () => video.send(1)) // a key frame
    node.run(1500)
    expect(longestOfLast(video, 80)).toBeLessThan(30)
    expect(video.lost).toEqual([])
  })

  test('a video that exceeds its share loses the excess, and does not wait for long', () => {
    const node = slowCard([new Link(10)], { workers })
    const uploads = times(40, () => node.upload({ windowBytes: 20_000, segments: 2 }))
    const video = node.datagrams({ perSecond: PER_MEGABIT, together: 3 })
    node.run(3000)
    const before = video.arrived
    const rates = node.ratesOf(uploads, 4000)
    expect((video.arrived - before) / 4 / PER_MEGABIT).toBeCloseTo(10 / 41, 1)
    expect(longestOfLast(video, 80)).toBeLessThan(150)
    expect(Math.min(...rates) / Math.max(...rates)).toBeGreaterThan(0.7)
  })

  test.for([64, 1])('a ping beside six uploads to one peer, from %i sockets, stays fast', (sockets) => {
    const node = slowCard([new Link(20)], { workers, sockets })
    const uploads = times(6, () => node.upload({ windowBytes: 200_000 }))
    const ping = pingOf(node)
    node.run(2000)
    const rates = node.ratesOf(uploads, 4000)
    expect(sum(rates)).toBeGreaterThan(0.95 * 20 * PAYLOAD_SHARE)
    expect(Math.min(...rates)).toBeGreaterThan((0.6 * 20) / 6)
    expect(longestOfLast(ping, 80)).toBeLessThan(20)
  })

  test('beside other traffic, all of them together leave no more in the queue than the bound', () => {
    const card = new Link(20)
    const node = slowCard(Array(8).fill(card), { workers })
    node.otherTraffic(card, 500_000)
    const uploads = times(8, (peer) => node.upload({ peer, windowBytes: 500_000 }))
    node.run(4000)
    card.maxQueuedBytes = 0
    expect(sum(node.ratesOf(uploads, 6000))).toBeGreaterThan(0.4 * 20)
    expect(card.maxQueuedBytes - 500_000).toBeLessThan(1.1 * MAX_SEND_QUEUE_BYTES)
  })
})

test.for([0, 4])('a burst that fits a FIFO arrives whole beside %i uploads, although its flow goes on', (uploads) => {
  const node = slowCard([new Link(10)])
  times(uploads, () => node.upload({ windowBytes: 100_000 }))
  const flow = node.datagrams()
  node.run(1000)
  times(950, () => flow.send(1))
  times(70, () => {
    node.run(100)
    flow.send(1)
  })
  node.run(100)
  expect(flow).toMatchObject({ arrived: 1020, lost: [] })
})

test('when the memory is full, only the longest flow loses packets', () => {
  const node = slowCard([new Link(10)], { backlogBytes: MIB })
  const short = times(5, () => node.upload({ windowBytes: 5000, segments: 2 }))
  node.run(500)
  node.upload({ windowBytes: 5_000_000 })
  node.run(1000)
  expect(node.counters.dropped('outbound', 'card-full').packets).toBeGreaterThan(1000)
  expect(short.flatMap(({ lost }) => lost)).toEqual([])
})

test('a slow class does not slow a fast peer with many flows on the same sockets', () => {
  const node = slowCard([new Link(100), new Link(3)], { sockets: 16 })
  const fast = times(24, () => node.upload({ windowBytes: 100_000, segments: 8 }))
  times(3, () => node.upload({ peer: 1, windowBytes: 100_000, segments: 8 }))
  node.run(1500)
  expect(sum(node.ratesOf(fast, 1500))).toBeGreaterThan(0.95 * 100 * PAYLOAD_SHARE)
})

test.for([
  [1, 1380],
  [3, 1380],
  [8, 1380],
  [1, 150],
])('too many flows of %i datagrams of %i bytes leave three quarters to transfers', ([count, bytes]) => {
  const card = new Link(4)
  const node = slowCard([card])
  const uploads = times(2, () => node.upload({ windowBytes: 20_000, segments: 2 }))
  const ping = pingOf(node)
  node.run(500)
  const short = node.shortFlows({ perSecond: 550_000 / (bytes + 50) / count, count, bytes })
  node.run(6000)
  card.maxQueuedBytes = 0
  const rates = node.ratesOf(uploads, 6000)
  expect(Math.min(...rates)).toBeGreaterThan(0.9 * 1.5 * PAYLOAD_SHARE)
  expect(sum(short.map(({ arrived }) => arrived)) * (bytes + 50)).toBeGreaterThan(0.2 * 12 * 500_000)
  expect(longestOfLast(ping, 100)).toBeLessThan(100)
  expect(card.maxQueuedBytes).toBeLessThan(100_000)
})

test('a thousand flows of one datagram arrive whole beside a transfer, as they would through a FIFO', () => {
  const node = slowCard([new Link(10)])
  node.upload({ windowBytes: 100_000 })
  node.run(500)
  const flows = times(990, () => node.datagrams())
  for (const flow of flows) flow.send(1)
  node.run(5000)
  expect(sum(flows.map(({ arrived }) => arrived))).toBe(flows.length)
})

test('a transfer that begins during a scan gets its share once its first packet has left', () => {
  const node = slowCard([new Link(4)])
  node.shortFlows({ perSecond: 500 })
  node.run(3000)
  const upload = node.upload({ windowBytes: 0, segments: 1 })
  upload.send(MSS)
  node.run(2000)
  expect(upload.arrived).toBe(MSS)
  times(100, () => upload.send(MSS))
  node.run(700)
  expect(upload.next).toBe(101 * MSS)
})

test('a queue of seconds that a first burst has left becomes short, although a scan goes on', () => {
  const card = new Link(4)
  const node = slowCard([card])
  times(700, () => node.datagrams().send(1))
  node.shortFlows({ perSecond: 400 })
  const upload = node.upload({ windowBytes: 20_000, segments: 2 })
  node.run(6000)
  card.maxQueuedBytes = 0
  expect(node.rateOf(upload, 2000)).toBeGreaterThan(2.5)
  expect(card.maxQueuedBytes).toBeLessThan(100_000)
})
