// The state of a peer follows from counters and keepalives; a healthy peer is never reported as not answering.
import { describe, expect, test } from 'vitest'
import { type PeerState, PeerWatch } from '../../../../src/model/status/peer-watch.ts'

/** What happens in each second. */
interface Load {
  /** Packets of pods. */
  readonly sent?: number
  /** Answers of pods. */
  readonly received?: number
  /** Packets of pods that prove nothing. */
  readonly requests?: number
  /** The peer replies to keepalives. */
  readonly replies?: boolean
  /** The peer sends a keepalive, to which this host responds with so many bytes. */
  readonly responseBytes?: number
  readonly isUsed?: boolean
}

/** Returns a function that lets seconds pass for one peer, and returns its successive states and its keepalives. */
function peerWith(keepaliveSeconds: number, { isCounted = true, address = 2 as number | bigint } = {}) {
  const watch = new PeerWatch(keepaliveSeconds * 1000)
  const emptyBytes = typeof address === 'number' ? 28 : 48
  const traffic = {
    sentPackets: 0,
    sentBytes: 0,
    lastSentMs: 0,
    receivedPackets: 0,
    receivedBytes: 0,
    lastReceivedMs: 0,
    answers: 0,
  }
  const count = (direction: 'sent' | 'received', packets: number, bytes: number) => {
    traffic[`${direction}Packets`] += packets
    traffic[`${direction}Bytes`] += packets * bytes
    if (packets > 0) traffic[direction === 'sent' ? 'lastSentMs' : 'lastReceivedMs'] = nowMs
  }
  let nowMs = 0
  let replied = new Set<number | bigint>()
  return (
    seconds: number,
    { sent = 0, received = 0, requests = 0, replies = false, responseBytes = 0, isUsed = true }: Load = {},
  ) => {
    const states: (PeerState | null)[] = []
    let keepalives = 0
    for (let second = 0; second < seconds; second++) {
      nowMs += 1000
      count('sent', sent, 84)
      count('received', received + requests, 84)
      traffic.answers += received
      count('received', Math.sign(responseBytes), emptyBytes)
      count('sent', Math.sign(responseBytes), responseBytes)
      const sample = { publicAddress: address, overlayAddress: address, isUsed }
      const update = () => watch.update({ ...sample, traffic: isCounted ? { ...traffic } : undefined }, nowMs)
      update()
      const asked = watch.nextKeepalives(replied, 1, nowMs)
      replied = new Set(replies ? asked : [])
      count('sent', asked.length, emptyBytes)
      count('received', replied.size, emptyBytes)
      keepalives += asked.length
      const state = update()
      if (state !== states.at(-1)) states.push(state)
    }
    return { states, keepalives }
  }
}

const BUSY = { sent: 9, received: 9, replies: true }

describe('without regular keepalives', () => {
  test('a peer that only receives is never silent, until it fails', () => {
    const pass = peerWith(0)
    expect(pass(120, { sent: 9, replies: true }).states).toEqual(['sending', 'active'])
    expect(pass(15, { sent: 9 }).states).toEqual(['active', 'no-answer'])
    expect(pass(7, { sent: 9, replies: true }).states.at(-1)).toBe('active')
  })

  test('a single datagram raises no alarm', () => {
    const pass = peerWith(0)
    pass(1, { sent: 1 })
    expect(pass(900, { replies: true })).toEqual({ states: ['sending', 'active', 'idle'], keepalives: 1 })
  })

  test('an idle peer gets none, nor does one that answers', () => {
    const pass = peerWith(0)
    expect(pass(900).keepalives).toBe(0)
    expect(pass(900, BUSY).keepalives).toBe(0)
  })

  test('a peer is active while it answers, and idle before and after', () => {
    const pass = peerWith(0)
    expect([pass(900), pass(5, BUSY), pass(31)].flatMap(({ states }) => states)).toEqual([
      'idle',
      'active',
      'active',
      'idle',
    ])
  })

  test('requests of a peer are not its answers', () => {
    const pass = peerWith(0)
    expect(pass(60, { sent: 9, requests: 9 }).states).toEqual(['receiving'])
    expect(pass(1, BUSY).states).toEqual(['active'])
    expect(pass(60, { sent: 9, requests: 9 }).states).toEqual(['active', 'receiving'])
    expect(pass(60).states).toEqual(['receiving', 'idle'])
  })

  test('a peer that has never answered does not become idle', () => {
    const pass = peerWith(0)
    expect(pass(10, { sent: 1 }).states).toEqual(['sending'])
    expect(pass(900).states).toEqual(['no-answer', 'never-answered'])
    expect(pass(1, BUSY).states).toEqual(['active'])
  })

  test('a peer that stops answering is no-answer after five packets and ten seconds', () => {
    const pass = peerWith(0)
    pass(1, BUSY)
    pass(1, { sent: 4 })
    expect(pass(20).states).toEqual(['active'])
    expect(pass(1, { sent: 1 }).states).toEqual(['no-answer'])
    expect(pass(1, { received: 1 }).states).toEqual(['active'])
  })

  test('the last ACK of an old connection does not shorten the wait for a new one', () => {
    const pass = peerWith(0)
    pass(1, BUSY)
    pass(1, { sent: 1 })
    pass(600)
    expect(pass(10, { sent: 9 }).states).toEqual(['sending'])
  })

  test.each([
    [20, 'active'],
    [900, 'no-answer'],
  ])('a burst that ends %i ms after the last packet of a transfer leaves the peer %s', (delayMs, state) => {
    const watch = new PeerWatch()
    const received = { receivedPackets: 900, receivedBytes: 900_000, lastReceivedMs: 990, answers: 9 }
    const stateAt = (nowMs: number, sentPackets: number, lastSentMs: number) => {
      const traffic = { ...received, sentPackets, sentBytes: 52 * sentPackets, lastSentMs }
      return watch.update({ publicAddress: 2, overlayAddress: 2, isUsed: true, traffic }, nowMs)
    }
    stateAt(1000, 400, 980)
    stateAt(2000, 450, 990 + delayMs)
    expect(stateAt(15_000, 450, 990 + delayMs)).toBe(state)
  })

  test.each([28, 56])('responses of %i bytes to keepalives of the peer need no answer', (responseBytes) => {
    expect(peerWith(0)(60, { responseBytes }).states).toEqual(['idle'])
  })

  test('a peer without counters has no state', () => {
    expect(peerWith(0, { isCounted: false })(1).states).toEqual([null])
  })
})

describe.each([
  ['IPv4', {}],
  ['IPv6', { address: 2n }],
  ['the kernel dataplane', { isCounted: false }],
])('keepalives with %s', (_, tunnel) => {
  test('keep a quiet peer active, and find its failure and its return', () => {
    const pass = peerWith(60, tunnel)
    expect(pass(600, { replies: true })).toEqual({ states: ['idle', 'active'], keepalives: 10 })
    expect(pass(75).states).toEqual(['active', 'no-answer'])
    expect(pass(600)).toEqual({ states: ['no-answer'], keepalives: 10 })
    expect(pass(61, { replies: true }).states).toEqual(['no-answer', 'active'])
  })

  test('never report no-answer for a peer that filters ICMP', () => {
    expect(peerWith(1, tunnel)(600).states).toEqual(['idle', 'never-answered'])
  })

  test('tolerate the loss of two in a row', () => {
    const pass = peerWith(1, tunnel)
    pass(7, { replies: true })
    expect(pass(10)).toEqual({ states: ['active'], keepalives: 2 })
    expect(pass(60, { replies: true }).states).toEqual(['active'])
  })
})

describe('keepalives', () => {
  test('are not sent before a new peer can know this node, nor through an unused tunnel', () => {
    expect(peerWith(1)(5).keepalives).toBe(0)
    expect(peerWith(1)(60, { isUsed: false })).toEqual({ states: [null], keepalives: 0 })
  })

  test('are not sent to a busy peer after the first', () => {
    expect(peerWith(5)(600, BUSY).keepalives).toBe(1)
    expect(peerWith(5)(600, { ...BUSY, replies: false })).toEqual({ states: ['active'], keepalives: 1 })
  })

  test('decide about a peer that only sends requests', () => {
    const pass = peerWith(5)
    expect(pass(60, { sent: 9, requests: 9, replies: true }).states).toEqual(['receiving', 'active'])
    expect(pass(600, { sent: 9, requests: 9 }).states).toEqual(['active', 'no-answer'])
  })

  test('distinguish a one-way flow from a silent peer', () => {
    expect(peerWith(60)(600, { sent: 9, replies: true }).states).toEqual(['sending', 'active'])
  })

  test('of a peer that receives nothing do not count as its answer', () => {
    const pass = peerWith(25)
    pass(10, BUSY)
    expect(pass(600, { responseBytes: 28 }).states).toEqual(['active', 'no-answer'])
  })

  test('no longer count against a peer whose pods answer while it ignores them', () => {
    const pass = peerWith(25)
    pass(10, BUSY)
    pass(60)
    pass(1, { received: 1 })
    expect(pass(600).states).toEqual(['active', 'idle'])
  })

  test('reach all peers in turn when more are due than a round takes', () => {
    const watch = new PeerWatch(1000)
    const sampleOf = (address: number) => ({
      publicAddress: address,
      overlayAddress: address,
      traffic: undefined,
      isUsed: true,
    })
    for (const address of [1, 2, 3]) watch.update(sampleOf(address), 0)
    const rounds = [10_000, 20_000].map((nowMs) => watch.nextKeepalives(new Set(), 2, nowMs))
    expect(rounds).toEqual([
      [1, 2],
      [3, 1],
    ])
  })
})

test('a peer that was removed and added starts without history', () => {
  const watch = new PeerWatch(1000)
  const sample = { publicAddress: 2, overlayAddress: 2, traffic: undefined, isUsed: true }
  watch.update(sample, 0)
  watch.nextKeepalives(new Set([2]), 1, 0)
  watch.prune(0)
  expect(watch.update(sample, 0)).toBe('active')
  watch.prune(1000)
  expect(watch.update(sample, 2000)).toBe('idle')
})

test('the offset of the wall clock stays the same until the clock is set', () => {
  const watch = new PeerWatch()
  expect([5000, 5000.4, 4100, 9000, 8999].map((measuredMs) => watch.wallOffset(measuredMs))).toEqual([
    5000, 5000, 5000, 9000, 9000,
  ])
})
