// The engine in flannel's plain UDP mode: the bytes on the wire, the hop counted on both sides, and everything that works
// as it does for VXLAN. The bytes of its ICMP errors are tested in icmp/icmp-answer.test.ts.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { DropReason } from '../../../dataplane/drop-reason.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import { expectInboundDrop, receiveBatch, receiveDatagrams, receivePackets } from '../../support/engine/arrival.ts'
import { NODE_A, NODE_B, packetsIn, recordSteps } from '../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  IPV6,
  type IpOptions,
  icmpEcho,
  ip,
  ipv4Packet,
  partialFromTun,
  sameBytes,
  superFromTun,
  tcpPacket,
  type UdpOptions,
  udpPacket,
} from '../../support/engine/packets.ts'
import { packetsOf, resplit, withChecksums } from '../../support/engine/resplit.ts'
import { expectOutboundDrop, tappedPair } from '../../support/engine/underlay-tap.ts'

const PLAIN = { encapsulation: 'udp' } as const

/** Sends reads of A's TUN. Returns what was on the wire and what B wrote. */
function send(...reads: Uint8Array[]) {
  const pair = tappedPair(PLAIN)
  pair.a.sendFromTun(...reads)
  return { ...pair, written: pair.b.receive() }
}

describe('a datagram of plain UDP', () => {
  it('is the inner packet with one hop less, and nothing else, to port 8285 of the peer', () => {
    const { tap } = send(fromTun(icmpEcho({ ttl: 63 })))
    expect(tap.messages).toEqual([
      { address: ip(NODE_B.underlay), port: 8285, tos: 0, segmentSize: 0, frames: [icmpEcho({ ttl: 62 })] },
    ])
  })

  it.each<[string, IpOptions]>([
    ['IPv4', {}],
    ['IPv4 with options', { options: Uint8Array.from([1, 1, 1, 0]) }],
    ['IPv6', IPV6],
  ])('has hop 63 in the pod, 62 on the wire and 61 in the other pod: %s', (_, options) => {
    const packet = (ttl: number) => udpPacket({ ...options, payload: countingBytes(50), ttl })
    const { tap, written } = send(fromTun(packet(63)))
    expect(tap.takePackets()).toEqual([packet(62)])
    expect(packetsIn(written)).toEqual([packet(61)])
  })

  it('carries the congestion mark of the packet, and that of the underlay is copied inwards', () => {
    const { tap } = send(fromTun(udpPacket({ tos: 0xba })))
    expect(tap.messages.map(({ tos }) => tos)).toEqual([2])
    const { written } = receiveDatagrams([udpPacket({ tos: 2 })], { tos: 3 }, PLAIN)
    expect(packetsIn(written)).toEqual([udpPacket({ tos: 3, ttl: 62 })])
  })

  it('has the same id on both nodes, although it has no tunnel header', () => {
    const { a, b } = tappedPair(PLAIN)
    const out = recordSteps(a)
    const back = recordSteps(b)
    a.send(icmpEcho())
    b.receive()
    expect(out.find((step) => step.kind === 'encap')).toMatchObject({ headerLength: 0 })
    expect(new Set([...out, ...back].flatMap((step) => ('id' in step ? [step.id] : []))).size).toBe(1)
  })
})

describe('the last hop', () => {
  it('of a super-packet outbound is answered once', () => {
    const read = superFromTun(tcpPacket({ payload: countingBytes(3000), ttl: 1, checksum: 'partial' }), 100)
    expect(expectOutboundDrop(read, 'ttl-expired', PLAIN).answers).toHaveLength(1)
  })

  it.each([
    ['TTL 1', udpPacket({ ttl: 1 })],
    ['TTL 0', udpPacket({ ttl: 0 })],
    ['hop limit 1', udpPacket({ ...IPV6, ttl: 1 })],
  ])('inbound drops the packet without an ICMP answer: %s', (_, packet) => {
    expect(expectInboundDrop(packet, 'ttl-expired', PLAIN).b.counters.get('icmp.sent')).toBe(0)
  })

  it('TTL 2 reaches the wire with 1 and is dropped there; TTL 3 reaches the pod with 1', () => {
    const { tap, written, b } = send(fromTun(udpPacket({ ttl: 2 })), fromTun(udpPacket({ ttl: 3 })))
    expect(tap.takePackets()).toEqual([udpPacket({ ttl: 1 }), udpPacket({ ttl: 2 })])
    expect(packetsIn(written)).toEqual([udpPacket({ ttl: 1 })])
    expect(b.counters.dropped('inbound', 'ttl-expired').packets).toBe(1)
  })
})

describe('offloads', () => {
  it.each<[string, IpOptions]>([
    ['IPv4', {}],
    ['IPv6', IPV6],
  ])('super-packets are segmented, the TTL of each segment decremented, and coalesced again: %s', (_, options) => {
    const ttls = (ttl: number) => ({ ...options, ttl, payload: countingBytes(20_000), checksum: 'partial' }) as const
    for (const build of [tcpPacket, udpPacket]) {
      const { tap, written } = send(superFromTun(build(ttls(63)), 1400))
      expect(tap.messages).toHaveLength(1)
      expect(tap.takePackets()).toEqual(packetsOf(superFromTun(build(ttls(62)), 1400)))
      expect(packetsIn(written)).toEqual([build(ttls(61))])
    }
  })

  it('a partial checksum is completed: it does not cover the TTL', () => {
    const partial = (ttl: number) => tcpPacket({ payload: countingBytes(99), ttl, checksum: 'partial' })
    expect(send(partialFromTun(partial(63))).tap.takePackets()).toEqual([withChecksums(partial(62))])
  })

  it('small packets of one size share a send, although a virtio-net header separates them in memory', () => {
    const packets = (ttl: number, options: UdpOptions = {}) =>
      Array.from({ length: 40 }, (_, n) =>
        udpPacket({ ...options, payload: countingBytes(18, n), identification: n, ttl }),
      )
    for (const options of [{}, IPV6]) {
      const { tap, written } = send(...packets(63, options).map((packet) => fromTun(packet)))
      expect(tap.messages.map(({ frames }) => frames)).toEqual([packets(62, options)])
      expect(written).toHaveLength(1)
      expect(written.flatMap(resplit)).toEqual(packets(61, options))
    }
  })

  it('GRO batches are split into their packets, and those coalesced', () => {
    const packets = (ttl: number) =>
      Array.from({ length: 11 }, (_, n) =>
        udpPacket({ payload: countingBytes(n < 10 ? 1400 : 200, n), identification: n, ttl }),
      )
    const { written, b } = receiveBatch(packets(62), PLAIN)
    expect(b.counters.get('inbound.packets.passed')).toBe(11)
    expect(written).toHaveLength(1)
    expect(written.flatMap(resplit)).toEqual(packets(61))
  })

  it('packets whose TTLs differ are not coalesced', () => {
    const given = [0, 1].map((n) => udpPacket({ payload: countingBytes(99, n), identification: n, ttl: 50 + n }))
    expect(receivePackets(given, PLAIN).written).toHaveLength(2)
  })
})

describe('a datagram that is not a packet for this node', () => {
  const damaged = icmpEcho()
  damaged[10]! ^= 1
  it.each<[DropReason, Uint8Array, string?]>([
    ['truncated', icmpEcho().slice(0, 19)],
    ['truncated', icmpEcho().slice(0, 83)],
    ['truncated', icmpEcho(IPV6).slice(0, 39)],
    ['not-ip', new Uint8Array(40)],
    ['bad-header-length', Uint8Array.from([0x44, ...icmpEcho().slice(1)])],
    ['bad-checksum', damaged],
    ['unknown-peer', icmpEcho(), '192.0.2.99'],
    ['inner-source-spoofed', icmpEcho({ source: '10.244.3.4' })],
    ['inner-destination-foreign', icmpEcho({ destination: '10.244.3.4' })],
  ])('is dropped as %s', (reason, datagram, from = NODE_A.underlay) => {
    expectInboundDrop(datagram, reason, { ...PLAIN, from })
  })

  it('bytes behind the packet are removed', () => {
    const { written } = receiveDatagrams([Uint8Array.from([...icmpEcho(), 1, 2, 3])], {}, PLAIN)
    expect(packetsIn(written)).toEqual([icmpEcho({ ttl: 62 })])
  })

  it('fragments cross with their TTL decremented', () => {
    const fragment = (ttl: number) =>
      ipv4Packet(17, countingBytes(100), { fragmentWord: ipv4.MORE_FRAGMENTS | 40, ttl })
    expect(send(fromTun(fragment(9))).written.map(({ packet }) => packet)).toEqual([fragment(7)])
  })
})

describe('any run over plain UDP', () => {
  const read = fc.record({
    isTcp: fc.boolean(),
    isIpv6: fc.boolean(),
    bytes: fc.oneof(fc.constantFrom(1, 100, 1400), fc.integer({ min: 1, max: 60_000 })),
  })

  it('sends every packet once, whole, in order, one hop less', () => {
    const property = fc.property(fc.array(read, { maxLength: 12 }), (plan) => {
      const superPacket = (ttl: number) =>
        plan.map(({ isTcp, isIpv6, bytes }, n) => {
          const options = {
            ...(isIpv6 ? IPV6 : {}),
            ttl,
            payload: countingBytes(bytes, n),
            checksum: 'partial',
          } as const
          return superFromTun(isTcp ? tcpPacket(options) : udpPacket(options), 1400)
        })
      const expected = superPacket(62).flatMap(packetsOf)
      const { a, tap } = tappedPair({ ...PLAIN, queueLength: 256 })
      a.sendFromTun(...superPacket(63))
      expect(sameBytes(tap.takePackets(), expected)).toBe(true)
    })
    fc.assert(property, { numRuns: 25 })
  })
})
