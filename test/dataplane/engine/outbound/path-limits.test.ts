// A path to a peer whose MTU is smaller than the overlay's, with DF set outside: which senders are answered, what is
// sent nevertheless, and when the limit is forgotten.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { IPV4_OVERHEAD_BYTES } from '../../../../dataplane/encap/overhead.ts'
import { RECHECK_MS } from '../../../../dataplane/engine/outbound/path-limits.ts'
import { encodeForwardingTable } from '../../../../dataplane/forwarding/forwarding-table.ts'
import * as icmpv4 from '../../../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../../../dataplane/wire/icmpv6.ts'
import { finish, sumWords } from '../../../../dataplane/wire/internet-checksum.ts'
import { WorkerTraffic } from '../../../../dataplane/worker/worker-traffic.ts'
import {
  entriesFor,
  entryFor,
  MTU,
  NODE_B,
  type NodeOptions,
  type Written,
  wrappedPair,
} from '../../../support/engine/engine-pair.ts'
import { V4, V6 } from '../../../support/engine/families.ts'
import { LimitedPath } from '../../../support/engine/limited-path.ts'
import { countingBytes, fromTun, IPV6, ip, superFromTun, tcpPacket, viewOf } from '../../../support/engine/packets.ts'

const PEER = ip(NODE_B.underlay)
/** The largest inner packet on a path with an MTU of 1400. */
const LIMIT = 1350
const OUTSIDE_UDP = 28
const OTHER = { ...NODE_B, underlay: '192.0.2.9', subnet: '10.244.9.0', mac: 0x0a0000000009 }
const IPV4_ONLY = { settings: { ipv6Subnet: null, overlayIpv6: null } } as const
const MINUTE_MS = 60_000

/** Node A behind a path to B that takes inner packets of `limit` bytes, and the limits that its workers would report. */
function limitedPair(limit: number, options: NodeOptions = {}) {
  let nowMs = 1000
  const { socket: path, ...pair } = wrappedPair((socket) => new LimitedPath(socket), { nowMs: () => nowMs, ...options })
  path.payloads.set(PEER, limit + IPV4_OVERHEAD_BYTES.vxlan - OUTSIDE_UDP)
  const traffic = new WorkerTraffic()
  let generation = 100
  const learn = (...entries: ReturnType<typeof entriesFor>) => {
    const table = encodeForwardingTable(entries, ++generation)
    pair.a.engine.replaceTable(table, traffic.open(table).activity)
  }
  learn(...entriesFor(NODE_B, options.encapsulation))
  const send = (...packets: Uint8Array[]) => {
    pair.a.sendFromTun(...packets)
    return { answered: pair.a.takeWritten(), arrived: pair.b.receive().map(({ packet }) => packet) }
  }
  const pass = (ms: number) => {
    nowMs += ms
    pair.a.engine.recheckPaths()
  }
  const dropped = (reason: 'too-big' | 'tx-too-big') => pair.a.counters.dropped('outbound', reason).packets
  return { ...pair, path, traffic, learn, send, pass, dropped }
}

const { sized } = V4
const FRAGMENTABLE = { fragmentWord: 0 }

/** The MTU in an answer: bytes 6 and 7 of ICMP, 4 to 7 of ICMPv6. */
function namedMtu({ packet }: Written): number {
  const view = viewOf(packet)
  if (packet[0]! >> 4 === 6) {
    expect(packet[40]).toBe(icmpv6.TYPE_PACKET_TOO_BIG)
    return view.getUint32(44)
  }
  expect([packet[20], packet[21]]).toEqual([icmpv4.TYPE_UNREACHABLE, icmpv4.CODE_FRAGMENTATION_NEEDED])
  expect(view.getUint16(24)).toBe(0)
  expect(finish(sumWords(packet, 20, packet.length))).toBe(0)
  return view.getUint16(26)
}

describe('a packet with DF that is larger than the path takes', () => {
  it('is answered when the kernel refuses it, and the next one before it is sent', () => {
    const { send, dropped, path, a } = limitedPair(LIMIT)
    const packet = sized(MTU)
    const first = send(fromTun(packet))
    expect(first.answered.map(namedMtu)).toEqual([LIMIT])
    expect(first.answered[0]!.packet.slice(28)).toEqual(packet.slice(0, 28))
    expect([dropped('tx-too-big'), dropped('too-big')]).toEqual([1, 0])
    expect(send(fromTun(packet)).answered.map(namedMtu)).toEqual([LIMIT])
    expect([dropped('tx-too-big'), dropped('too-big')]).toEqual([1, 1])
    expect([path.sent, path.asked, a.counters.get('path-mtu.lowered')]).toEqual([[], 1, 1])
  })

  it('is the smallest that does not pass: the largest that the path takes arrives', () => {
    const { send } = limitedPair(LIMIT)
    send(fromTun(sized(MTU)))
    expect(send(fromTun(sized(LIMIT))).arrived).toEqual([sized(LIMIT)])
    expect(send(fromTun(sized(LIMIT + 1))).answered.map(namedMtu)).toEqual([LIMIT])
  })

  it('of IPv6 is answered with what fits the smallest IPv6 MTU', () => {
    const { send } = limitedPair(LIMIT)
    const packet = V6.sized(MTU)
    for (const { answered } of [send(fromTun(packet)), send(fromTun(packet))]) {
      expect(answered.map(namedMtu)).toEqual([LIMIT])
      expect(answered[0]!.packet).toHaveLength(1280)
      expect(answered[0]!.packet.slice(48)).toEqual(packet.slice(0, 1280 - 48))
    }
  })

  it('in a refused GSO batch is counted with all of it and answered once; in the next batch each is answered', () => {
    const { send, dropped } = limitedPair(LIMIT)
    const batch = Array.from({ length: 20 }, (_, n) => fromTun(sized(MTU, { identification: n })))
    expect(send(...batch).answered.map(namedMtu)).toEqual([LIMIT])
    expect(dropped('tx-too-big')).toBe(20)
    expect(send(...batch).answered.map(namedMtu)).toEqual(batch.map(() => LIMIT))
    expect(dropped('too-big')).toBe(20)
  })

  it.each([
    ['IPv4', {}, 1410, 40],
    ['IPv6', IPV6, 1390, 60],
  ])('in a TCP super-packet is answered, and smaller segments arrive (%s)', (_, hosts, mss, headers) => {
    const { send, path, dropped } = limitedPair(LIMIT)
    const stream = (segment: number, count: number) =>
      superFromTun(tcpPacket({ payload: countingBytes(segment * count), checksum: 'partial', ...hosts }), segment)
    const first = send(stream(mss, 5))
    expect(first.answered.map(namedMtu)).toEqual([LIMIT])
    expect(dropped('tx-too-big')).toBe(5)
    const second = send(stream(mss, 5))
    expect(second.answered.map(namedMtu)).toEqual([LIMIT])
    // A segment of the kernel differs only in length, id and checksums, so the answer quotes the right ports.
    const quoted = first.answered[0]!.packet.slice(headers === 60 ? 48 + 60 : 28 + 20)
    expect(quoted).toEqual(
      (headers === 60 ? countingBytes(mss) : second.answered[0]!.packet.slice(48)).slice(0, quoted.length),
    )
    expect(send(stream(LIMIT - headers, 5)).arrived).toHaveLength(1)
    expect(path.sent).toEqual([{ df: true, frames: 5, frameBytes: LIMIT + 22 }])
  })

  it('is answered with the MTU of plain UDP, which has less overhead', () => {
    const { send, path, traffic } = limitedPair(LIMIT, { encapsulation: 'udp' })
    path.payloads.set(PEER, 1400 - OUTSIDE_UDP)
    expect(send(fromTun(sized(1472))).answered.map(namedMtu)).toEqual([1400 - IPV4_OVERHEAD_BYTES.udp])
    expect(send(fromTun(sized(1372))).arrived).toHaveLength(1)
    expect(traffic.pathLimits()).toEqual(new Map([[PEER, 1372]]))
  })

  it('passes to another peer: each has its own limit', () => {
    const { send, learn, path } = limitedPair(LIMIT)
    learn(...entriesFor(NODE_B), entryFor(OTHER))
    send(fromTun(sized(MTU)))
    expect(send(fromTun(sized(MTU, { destination: '10.244.9.3' }))).answered).toEqual([])
    expect(path.asked).toBe(1)
  })

  it('does not affect the rest of its batch: nine arrive in one send, one is answered, other peers are not affected', () => {
    const { send, learn, path, dropped } = limitedPair(LIMIT)
    learn(...entriesFor(NODE_B), entryFor(OTHER))
    const small = Array.from({ length: 9 }, (_, n) => sized(1000, { identification: n }))
    const { answered, arrived } = send(
      ...small.map((packet) => fromTun(packet)),
      fromTun(sized(MTU)),
      fromTun(sized(MTU, { destination: '10.244.9.3' })),
    )
    expect(answered.map(namedMtu)).toEqual([LIMIT])
    expect(arrived).toHaveLength(1) // coalesced again
    expect(path.sent).toEqual([
      { df: true, frames: 9, frameBytes: 1022 },
      { df: true, frames: 1, frameBytes: MTU + 22 },
    ])
    expect(dropped('tx-too-big')).toBe(1)
    expect(send(...small.map((packet) => fromTun(packet))).answered).toEqual([])
    expect(path.sent.at(-1)).toEqual({ df: true, frames: 9, frameBytes: 1022 })
  })

  it('is lost where the kernel does not report what would pass', () => {
    const { send, path, dropped } = limitedPair(LIMIT)
    path.answer = -113
    for (let n = 0; n < 2; n++) expect(send(fromTun(sized(MTU)))).toEqual({ answered: [], arrived: [] })
    expect([dropped('tx-too-big'), dropped('too-big')]).toEqual([2, 0])
  })
})

describe('a packet without DF that is larger than the path takes', () => {
  it('is sent without DF outside as well, and arrives unchanged', () => {
    const { send, path, a } = limitedPair(LIMIT)
    send(fromTun(sized(MTU)))
    expect(send(fromTun(sized(MTU, FRAGMENTABLE)))).toEqual({ answered: [], arrived: [sized(MTU, FRAGMENTABLE)] })
    expect(path.sent).toEqual([{ df: false, frames: 1, frameBytes: MTU + 22 }])
    expect(a.counters.get('outbound.oversized')).toBe(1)
    expect(send(fromTun(sized(LIMIT, FRAGMENTABLE))).arrived).toHaveLength(1)
    expect(path.sent.at(-1)).toMatchObject({ df: true })
  })

  it('is also sent without DF when it is larger than the overlay’s MTU', () => {
    const { send, path } = limitedPair(9000)
    expect(send(fromTun(sized(3000, FRAGMENTABLE))).arrived).toEqual([sized(3000, FRAGMENTABLE)])
    expect(path.sent).toEqual([{ df: false, frames: 1, frameBytes: 3022 }])
  })
})

describe('a limit below the MTU that every host must accept', () => {
  it.each([
    ['8 bytes', 8, IPV4_ONLY],
    ['183 bytes', 183, IPV4_ONLY],
    ['less than the tunnel’s headers', -20, IPV4_ONLY],
    ['one byte less for IPv4', 575, IPV4_ONLY],
    ['one byte less where there is IPv6', 1279, {}],
  ])('is counted and not applied, and packets are sent for routers to fragment: %s', (_, limit, options) => {
    const { send, traffic, a, path } = limitedPair(limit, options)
    expect(send(fromTun(sized(MTU))).answered).toEqual([])
    expect(send(fromTun(sized(MTU)))).toEqual({ answered: [], arrived: [sized(MTU)] })
    expect(path.sent.at(-1)).toMatchObject({ df: false })
    expect(send(fromTun(sized(MTU + 1))).answered.map(namedMtu)).toHaveLength(1)
    expect([a.counters.get('path-mtu.ignored'), a.counters.get('path-mtu.lowered')]).toEqual([1, 0])
    expect(traffic.pathLimits()).toEqual(new Map())
  })

  it.each([
    ['576 bytes', 576, IPV4_ONLY],
    ['1280 bytes where there is IPv6', 1280, {}],
  ])('does not include %s', (_, limit, options) => {
    const { send, traffic } = limitedPair(limit, options)
    expect(send(fromTun(sized(MTU))).answered.map(namedMtu)).toEqual([limit])
    expect(traffic.pathLimits()).toEqual(new Map([[PEER, limit]]))
  })
})

describe('the limit of a path', () => {
  it('is reported to the daemon, and kept for the peer from table to table', () => {
    const { send, traffic, learn } = limitedPair(LIMIT)
    send(fromTun(sized(MTU)))
    expect(traffic.pathLimits()).toEqual(new Map([[PEER, LIMIT]]))
    learn(...entriesFor(NODE_B), entryFor(OTHER))
    expect(traffic.pathLimits()).toEqual(new Map([[PEER, LIMIT]]))
    learn(entryFor(OTHER))
    expect(traffic.pathLimits()).toEqual(new Map())
    learn(...entriesFor(NODE_B))
    expect(traffic.pathLimits()).toEqual(new Map())
  })

  it('is read again from the kernel at intervals, and ends when the kernel forgets it after ten minutes', () => {
    const { send, path, pass, traffic, a } = limitedPair(LIMIT)
    send(fromTun(sized(MTU)))
    for (let minute = 0; minute < 9; minute++) pass(MINUTE_MS)
    expect(path.asked).toBe(10)
    expect(send(fromTun(sized(MTU))).answered.map(namedMtu)).toEqual([LIMIT])
    path.payloads.clear()
    pass(MINUTE_MS)
    expect(traffic.pathLimits()).toEqual(new Map())
    expect(a.counters.get('path-mtu.raised')).toBe(1)
    expect(send(fromTun(sized(MTU)))).toEqual({ answered: [], arrived: [sized(MTU)] })
  })

  it('is read no more often than that, and not at all while no path is limited', () => {
    const { send, path, pass } = limitedPair(LIMIT)
    pass(MINUTE_MS)
    expect(path.asked).toBe(0)
    send(fromTun(sized(MTU)))
    pass(RECHECK_MS - 1)
    expect(path.asked).toBe(1)
    pass(1)
    expect(path.asked).toBe(2)
  })

  it('follows what the kernel reports', () => {
    const { send, path, pass, traffic } = limitedPair(LIMIT)
    send(fromTun(sized(MTU)))
    for (const limit of [1300, 1400]) {
      path.payloads.set(PEER, limit + 22)
      pass(RECHECK_MS)
      expect(traffic.pathLimits()).toEqual(new Map([[PEER, limit]]))
      expect(send(fromTun(sized(MTU))).answered.map(namedMtu)).toEqual([limit])
    }
  })

  it('applies to packets that equal one that passed before', () => {
    const { send, path } = limitedPair(MTU)
    const packet = fromTun(sized(MTU))
    expect(send(packet, packet, packet).arrived.length).toBeGreaterThan(0)
    path.payloads.set(PEER, LIMIT + 22)
    send(packet)
    expect(send(packet).answered.map(namedMtu)).toEqual([LIMIT])
  })
})

describe('whatever the kernel reports', () => {
  const path = fc.oneof(fc.integer({ min: -100, max: 700 }), fc.integer({ min: 1200, max: MTU + 50 }))
  const step = fc.record({
    limit: path,
    bytes: fc.integer({ min: 28, max: MTU + 40 }),
    df: fc.boolean(),
    ms: fc.nat(9000),
  })

  it('each packet arrives, is answered with an MTU that hosts must accept, or is refused by the kernel', () => {
    fc.assert(
      fc.property(fc.boolean(), fc.array(step, { minLength: 1, maxLength: 20 }), (hasIpv6, steps) => {
        const least = hasIpv6 ? 1280 : 576
        const { send, path, pass, dropped } = limitedPair(MTU, hasIpv6 ? {} : IPV4_ONLY)
        for (const { limit, bytes, df, ms } of steps) {
          path.payloads.set(PEER, Math.max(1, limit + 22))
          pass(ms)
          const before = dropped('tx-too-big')
          const packet = sized(bytes, df ? {} : FRAGMENTABLE)
          const { answered, arrived } = send(fromTun(packet))
          const refused = dropped('tx-too-big') - before
          for (const answer of answered) {
            expect(namedMtu(answer)).toBeGreaterThanOrEqual(least)
            expect(namedMtu(answer)).toBeLessThan(bytes)
          }
          if (refused === 0) expect(arrived.length + answered.length).toBe(1)
          if (arrived.length === 1) expect(arrived).toEqual([packet])
        }
      }),
    )
  })
})
