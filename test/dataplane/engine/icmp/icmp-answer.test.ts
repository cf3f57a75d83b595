// ICMP errors for packets that are not forwarded: exact bytes, and when none is sent.
import { describe, expect, it } from 'vitest'
import { finish, sumPseudoHeader6, sumWords } from '../../../../dataplane/wire/internet-checksum.ts'
import { MTU, type NodeOptions, packetsIn, plainWrite, type Written } from '../../../support/engine/engine-pair.ts'
import { V4, V6 } from '../../../support/engine/families.ts'
import {
  countingBytes,
  fromTun,
  ip6,
  PADDING_HEADER,
  superFromTun,
  transportOf,
  viewOf,
} from '../../../support/engine/packets.ts'
import { cross, expectOutboundDrop, packetsSentFor, tappedPair } from '../../../support/engine/underlay-tap.ts'
import { problems, walk } from '../../../support/wire/layer-walk.ts'

/** What RFC 792 and RFC 4443 specify. An answer is its type and code. */
const ICMP = [
  {
    ...V4,
    layer: 'ipv4',
    tooBig: [3, 4],
    noRoute: [3, 0],
    timeExceeded: [11, 0],
    errorTypes: [3, 4, 5, 11, 12],
    queryTypes: [0, 8, 13, 42],
    notOneHost: ['0.0.0.0', '224.0.0.5', '255.255.255.255', '127.0.0.1'],
    quotedBytes: (packet: Uint8Array) => transportOf(packet).ipBytes + 8,
    pseudoHeaderSum: () => 0,
  },
  {
    ...V6,
    layer: 'ipv6',
    tooBig: [2, 0],
    noRoute: [1, 0],
    timeExceeded: [3, 0],
    errorTypes: [1, 2, 3, 4, 127],
    queryTypes: [128, 129, 200],
    notOneHost: ['::', '::1', 'ff02::5', 'ff0e::1', 'ff3e:40:2001:db8::1', 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff'],
    quotedBytes: () => 1280 - 48,
    pseudoHeaderSum: (length: number) => sumPseudoHeader6(ip6(V6.pod(1, 0)), ip6(V6.pod(1, 2)), 58, length),
  },
] as const

describe.each(ICMP)('an ICMP error, $name', (family) => {
  const { pod, sized, fragment, icmpProtocol, ipPacket, udpPacket, tcpPacket, icmpEcho, icmpMessage } = family
  /** No lease covers this address. */
  const destination = pod(9, 9)

  /** The error about a packet, byte for byte: from the overlay address of node A to the pod, with TTL 8. */
  function errorAbout(packet: Uint8Array, [type, code]: readonly [number, number], mtu = 0): Written {
    const quote = packet.slice(0, family.quotedBytes(packet))
    const message = Uint8Array.of(type, code, 0, 0, 0, 0, mtu >> 8, mtu & 0xff, ...quote)
    viewOf(message).setUint16(2, finish(sumWords(message, 0, message.length, family.pseudoHeaderSum(message.length))))
    const header = { ttl: 8, identification: 0, fragmentWord: 0, flowLabel: 0 }
    return plainWrite(ipPacket(icmpProtocol, message, { ...header, source: pod(1, 0), destination: pod(1, 2) }))
  }

  describe.each([
    ['vxlan', 1450],
    ['udp', 1472],
  ] as const)('in %s', (encapsulation, mtu) => {
    it(`names the MTU of ${mtu} for a packet that is one byte larger, and is not sent for one that fits`, () => {
      const { a, tap, answers } = expectOutboundDrop(fromTun(sized(mtu + 1)), 'too-big', { encapsulation })
      expect(answers).toEqual([errorAbout(sized(mtu + 1), family.tooBig, mtu)])
      expect(problems(walk(answers[0]!.packet, family.layer))).toEqual([])
      a.send(sized(mtu))
      expect(tap.takePackets().map(({ length }) => length)).toEqual([mtu])
      expect(a.counters.get('icmp.sent')).toBe(1)
    })

    it.each([
      ['UDP', udpPacket({ destination })],
      ['TCP', tcpPacket({ destination })],
      ['an echo request', icmpEcho({ destination })],
      ['another protocol', ipPacket(47, countingBytes(30), { destination })],
      ['a packet that is shorter than a quote', ipPacket(47, new Uint8Array(3), { destination })],
      ['a bare header', ipPacket(59, new Uint8Array(0), { destination })],
      ['a first fragment', udpPacket({ destination, ...fragment(0, 1) })],
      [
        'long options',
        udpPacket({ destination, options: countingBytes(40), extensions: Array(3).fill(PADDING_HEADER) }),
      ],
      ['a large packet', sized(1448, { destination })],
    ])('reports that no lease covers the destination: %s', (_, packet) => {
      const { answers } = expectOutboundDrop(fromTun(packet), 'no-route', { encapsulation })
      expect(answers).toEqual([errorAbout(packet, family.noRoute)])
    })
  })

  it('reports the last hop in plain UDP, where the tunnel counts as one', () => {
    for (const packet of [udpPacket({ ttl: 1 }), udpPacket({ ttl: 0 }), icmpEcho({ ttl: 1 })]) {
      const { answers } = expectOutboundDrop(fromTun(packet), 'ttl-expired', { encapsulation: 'udp' })
      expect(answers).toEqual([errorAbout(packet, family.timeExceeded)])
    }
  })

  it('is sent once for a super-packet whose segments exceed the MTU, and not if they fill it', () => {
    const packet = tcpPacket({ payload: countingBytes(4000), checksum: 'partial' })
    const mss = MTU - family.ipBytes - 20
    const { answers } = expectOutboundDrop(superFromTun(packet, mss + 1), 'too-big')
    expect(answers).toEqual([errorAbout(packet, family.tooBig, MTU)])
    const lengths = packetsSentFor(superFromTun(packet, mss)).map(({ length }) => length)
    expect(lengths).toEqual([MTU, MTU, packet.length - 2 * mss])
  })

  it.each<readonly [string, Uint8Array]>([
    ...family.errorTypes.map((type) => [`about an error of type ${type}`, icmpMessage(type, { destination })] as const),
    ['about an error behind IP options', icmpMessage(family.noRoute[0], { destination, ...family.withOptions })],
    ['about a truncated ICMP header', ipPacket(icmpProtocol, new Uint8Array(7), { destination })],
    ['about a later fragment', udpPacket({ destination, ...fragment(8, 0) })],
    ['about the last possible fragment', udpPacket({ destination, ...fragment(0xfff8, 0) })],
    ...family.notOneHost.map((source) => [`to ${source}`, udpPacket({ destination, source })] as const),
    ...family.notOneHost.map((source) => [`to ${source}, for a packet too big`, sized(2000, { source })] as const),
  ])('is not sent %s', (_, packet) => expectSuppressed(packet))

  it('is limited to 50 at once and 100 a second, for each source', () => {
    let nowMs = 5000
    const { a } = tappedPair({ nowMs: () => nowMs })
    const flood = (count: number, source = pod(1, 2)): number => {
      a.sendFromTun(...Array.from({ length: count }, () => fromTun(udpPacket({ source, destination }))))
      return a.takeWritten().length
    }
    expect(flood(300)).toBe(50)
    expect(a.counters.get('icmp.suppressed')).toBe(250)
    expect(flood(10)).toBe(0)
    expect(flood(1, pod(1, 3))).toBe(1)
    nowMs += 100
    expect(flood(300)).toBe(10)
    nowMs += 3_600_000
    expect(flood(300)).toBe(50)
    expect(a.counters.dropped('outbound', 'no-route').packets).toBe(911)
  })

  it('that the TUN refuses is counted as failed, and no packet is affected', () => {
    const { a, tap } = tappedPair()
    a.writeErrno = 5
    a.send(udpPacket({ destination }), icmpEcho())
    expect(a.counters.get('icmp.failed')).toBe(1)
    expect(a.counters.get('icmp.sent')).toBe(0)
    expect(tap.takePackets()).toEqual([icmpEcho()])
  })

  it('of a pod crosses unchanged, like every other ICMP message', () => {
    for (const type of [...family.errorTypes, ...family.queryTypes]) {
      const packet = ipPacket(icmpProtocol, Uint8Array.of(type, 4, 0, 0, 0, 0, 0x05, 0x78, ...udpPacket()))
      expect(packetsIn(cross(fromTun(packet)).written)).toEqual([packet])
    }
  })
})

it('a node without an IPv6 address sends no ICMPv6 error', () => {
  expectSuppressed(V6.sized(MTU + 1), { settings: { overlayIpv6: null } })
})

function expectSuppressed(packet: Uint8Array, options?: NodeOptions): void {
  const { a, tap, answers } = cross(fromTun(packet), options)
  expect([tap.messages, answers]).toEqual([[], []])
  expect([a.counters.get('icmp.suppressed'), a.counters.get('icmp.sent')]).toEqual([1, 0])
}
