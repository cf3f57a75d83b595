// Coalescing of packets towards the TUN: what may be coalesced, what must not be, and the limits.
import { describe, expect, it } from 'vitest'
import * as ipv4 from '../../../../dataplane/wire/ipv4.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import * as udp from '../../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import { receiveBatch, receivePackets } from '../../../support/engine/arrival.ts'
import { type NodeOptions, packetsIn, plainWrite, type Written } from '../../../support/engine/engine-pair.ts'
import type { Family } from '../../../support/engine/families.ts'
import { FAMILIES, FLOW_PAYLOAD_BYTES, V4, V6 } from '../../../support/engine/families.ts'
import {
  countingBytes,
  type IpOptions,
  type TcpOptions,
  type UdpOptions,
  viewOf,
} from '../../../support/engine/packets.ts'
import { resplit, withChecksums } from '../../../support/engine/resplit.ts'

const { FLAG_ACK, FLAG_PSH, FLAG_FIN, FLAG_SYN, FLAG_RST, FLAG_URG, FLAG_ECE, FLAG_CWR } = tcp

const SIZE = FLOW_PAYLOAD_BYTES

const gsoTypes = (written: readonly Written[]) => written.map(({ vnet }) => vnet.gsoType)
const lengthsOf = (written: readonly Written[]) => written.map(({ packet }) => packet.length)

/** Asserts that each packet is written alone, unchanged and in order. */
function expectSeparate(packets: readonly Uint8Array[], options?: NodeOptions): void {
  expect(receivePackets(packets, options).written).toEqual(packets.map(plainWrite))
}

/** Asserts that the packets become writes of these lengths, which stand for exactly these packets. */
function expectWrites(packets: readonly Uint8Array[], lengths: readonly number[], receive = receivePackets) {
  const { written } = receive(packets)
  expect(lengthsOf(written)).toEqual(lengths)
  expect(written.flatMap(resplit)).toEqual(packets)
  return written
}

describe.each(FAMILIES)('where only floods of UDP are coalesced, $name', ({ datagram, segment }) => {
  const options = { settings: { mergeOnlyUdpFloods: true } }
  const datagrams = (...sizes) => sizes.map((size, index) => datagram(index, { payload: countingBytes(size) }))

  it.for([[[60, 60]], [[72, 60]], [[60, 60, 60, 44]]])(
    'DNS responses of %j bytes are written one by one',
    ([sizes]) => {
      const packets = datagrams(...sizes)
      expectSeparate(packets, options)
      expect(receiveBatch(packets, options).written).toEqual(packets.map(plainWrite))
    },
  )

  it.for([
    ['a flood of small datagrams', datagrams(...Array(16).fill(60))],
    ['a pair of large datagrams', datagrams(1200, 1200)],
    ['a pair of TCP segments', [segment(0), segment(1)]],
  ])('%s takes one write', ([, packets]) => {
    expect(receivePackets(packets, options).written.map(resplit)).toEqual([packets])
  })
})

describe.each(FAMILIES)('consecutive segments of a flow, $name', ({ segment, ipBytes, gsoTcp }) => {
  const headers = ipBytes + tcp.HEADER_LEN
  const segments = [segment(0), segment(1), segment(2)]

  it('are coalesced until the counter of accurate ECN changes', () => {
    const counted = [0, 0, FLAG_ECE, FLAG_ECE].map((bit, index) =>
      segment(index, { accurateEcn: 1, flags: FLAG_ACK | bit }),
    )
    expectWrites(counted, [headers + 2 * SIZE, headers + 2 * SIZE])
  })

  it('become one super-packet that stands for exactly these', () => {
    const { written } = receivePackets(segments)
    expect(written).toHaveLength(1)
    expect(written[0]!.vnet).toEqual({
      flags: virtioNet.FLAG_NEEDS_CSUM,
      gsoType: gsoTcp,
      headerLength: headers,
      gsoSize: SIZE,
      checksumStart: ipBytes,
      checksumOffset: tcp.CHECKSUM_OFFSET,
    })
    expect(written.flatMap(resplit)).toEqual(segments)
  })

  it('have the headers of the first one, with the length and the partial checksum of the whole', () => {
    const whole = segment(0, { payload: countingBytes(3 * SIZE), checksum: 'partial' })
    expect(packetsIn(receivePackets(segments).written)).toEqual([whole])
  })

  it('are counted singly, and the write once', () => {
    const { b } = receivePackets(segments)
    expect(b.counters.get('inbound.packets.passed')).toBe(3)
    expect(b.counters.get('inbound.calls.write')).toBe(1)
    expect(b.counters.get('inbound.super-packets')).toBe(1)
  })

  it('may cross the wrap of the sequence number', () => {
    const wrapping = [0, 1, 2].map((n) => segment(n, { sequence: (2 ** 32 - 150 + n * SIZE) >>> 0 }))
    expectWrites(wrapping, [headers + 3 * SIZE])
  })

  it('may have options and ECE if they are equal', () => {
    const given = [0, 1, 2].map((n) => segment(n, { tcpOptions: countingBytes(12), flags: FLAG_ACK | FLAG_ECE }))
    expectWrites(given, [headers + 12 + 3 * SIZE])
  })

  it('end with a shorter one: the next one starts another super-packet', () => {
    const given = [segment(0), segment(1, { payload: countingBytes(60) }), segment(2, { sequence: 1160 })]
    expectWrites(given, [headers + 160, headers + SIZE])
  })
})

describe.each(FAMILIES)('segments that differ are not coalesced, $name', (family) => {
  const { segment, tcpPacket, udpPacket, pod, withOptions, fragment, ipBytes, gsoTcp } = family
  const timestamps = (value: number) => Uint8Array.from([1, 1, 8, 10, 0, 0, 0, value, 0, 0, 0, 1])

  it.each<[string, TcpOptions, TcpOptions?]>([
    ['source address', { source: pod(1, 9) }],
    ['destination address', { destination: pod(2, 9) }],
    ['source port', { sourcePort: 40001 }],
    ['destination port', { destinationPort: 81 }],
    ['TTL', { ttl: 62 }],
    ['DSCP', { tos: 4 }],
    ['DSCP, upper bits', { tos: 0x10 }],
    ['ECN', { tos: 2 }],
    ['IP options on the later', withOptions],
    ['IP options on both', withOptions, withOptions],
    ['acknowledgment', { acknowledgment: 8 }],
    ['window', { window: 501 }],
    ['option bytes', { tcpOptions: timestamps(2) }, { tcpOptions: timestamps(1) }],
    ['option length', { tcpOptions: timestamps(1) }],
    ['urgent pointer', { urgentPointer: 5 }],
    ['ECE', { flags: FLAG_ACK | FLAG_ECE }],
    ['sequence, a gap', { sequence: 1001 + SIZE }],
    ['sequence, an overlap', { sequence: 999 + SIZE }],
    ['sequence, a repetition', { sequence: 1000 }],
    ['missing ACK', { flags: 0 }],
    ['missing ACK on both', { flags: 0 }, { flags: 0 }],
    ['AE bit', { accurateEcn: 1 }],
    ['a longer payload', { payload: countingBytes(SIZE + 1) }],
    ['no payload', { payload: new Uint8Array(0) }],
    ['a bad checksum', { checksum: 'bad' }],
    ['a bad checksum on the first', {}, { checksum: 'bad' }],
    ...[FLAG_SYN, FLAG_RST, FLAG_FIN, FLAG_URG, FLAG_CWR].flatMap((flag): [string, TcpOptions, TcpOptions?][] => [
      [`flag ${flag} on the later`, { flags: FLAG_ACK | flag }],
      [`flag ${flag} on the first`, {}, { flags: FLAG_ACK | flag }],
      [`flag ${flag} on both`, { flags: FLAG_ACK | flag }, { flags: FLAG_ACK | flag }],
    ]),
  ])('%s', (_, second, first = {}) => expectSeparate([segment(0, first), segment(1, second)]))

  it('reserved TCP bits', () => {
    const reserved = segment(1)
    reserved[ipBytes + 12]! ^= 0x04
    const given = [segment(0), withChecksums(reserved)]
    const { written, b } = receivePackets(given)
    expect(b.counters.get('inbound.checksum.bad')).toBe(0)
    expect(packetsIn(written)).toEqual(given)
  })

  it('more-fragments flag or a fragment offset', () => {
    for (const options of [fragment(0, 1), fragment(8, 0), fragment(1480, 1)]) {
      expectSeparate([segment(0, options), segment(1, options)])
    }
  })

  it('a TCP and a UDP flow with equal ports', () => {
    const ports = { sourcePort: 7, destinationPort: 7 }
    const given = [segment(0, ports), udpPacket({ ...ports, payload: countingBytes(SIZE + 12) }), segment(1, ports)]
    const { written } = receivePackets(given)
    expect(gsoTypes(written).sort()).toEqual([0, gsoTcp])
    expect(written.flatMap(resplit)).toHaveLength(3)
  })

  it('pure acknowledgments, which pass in order', () => {
    expectSeparate([segment(0), tcpPacket({ sequence: 1100, acknowledgment: 9 }), segment(1)])
  })
})

describe.each(FAMILIES)('PSH, $name', ({ segment, ipBytes }) => {
  const headers = ipBytes + tcp.HEADER_LEN
  const pushed = (n: number) => segment(n, { flags: FLAG_ACK | FLAG_PSH })

  it('ends a super-packet, and is set on its last packet only', () => {
    const [first] = expectWrites([segment(0), segment(1), pushed(2), segment(3)], [headers + 3 * SIZE, headers + SIZE])
    expect(tcp.getFlags(viewOf(first!.packet), ipBytes)).toBe(FLAG_ACK | FLAG_PSH)
  })

  it.for([receivePackets, receiveBatch])('does not end one with mergePastPush, and moves to its end', (receive) => {
    const given = [segment(0), pushed(1), segment(2), pushed(3), pushed(4), segment(5)]
    const { written } = receive(given, { settings: { mergePastPush: true } })
    expect(lengthsOf(written)).toEqual([headers + 6 * SIZE])
    expect(written.flatMap(resplit)).toEqual([...[0, 1, 2, 3, 4].map((n) => segment(n)), pushed(5)])
  })

  it('never starts a super-packet', () => {
    expectSeparate([pushed(0), segment(1)])
    expectSeparate([pushed(0), pushed(1), pushed(2)])
  })
})

describe.each(FAMILIES)('limits, $name', ({ segment, ipBytes }) => {
  const headers = ipBytes + tcp.HEADER_LEN

  it('at most 64 packets share a write', () => {
    const given = Array.from({ length: 130 }, (_, n) => segment(n))
    expectWrites(given, [headers + 64 * SIZE, headers + 64 * SIZE, headers + 2 * SIZE], receiveBatch)
  })

  it('a coalesced packet is at most 65,535 bytes long', () => {
    const many = Array.from({ length: 14 }, (_, n) =>
      segment(n, { sequence: n * 5000, payload: countingBytes(5000, n) }),
    )
    expectWrites(many, [headers + 13 * 5000, headers + 5000])
  })

  it('nothing is held back until the next batch', () => {
    const given = Array.from({ length: 20 }, (_, n) => segment(n))
    expect(lengthsOf(receivePackets(given).written)).toEqual([headers + 16 * SIZE, headers + 4 * SIZE])
  })
})

describe.each(FAMILIES)('order, $name', ({ segment, fragment, withOptions }) => {
  it('of a flow is kept when one of its packets cannot be coalesced', () => {
    for (const options of [{ flags: FLAG_ACK | FLAG_FIN }, fragment(0, 1), withOptions]) {
      const given = [segment(0), segment(1), segment(2, options), segment(3)]
      expect(receivePackets(given).written.flatMap(resplit)).toEqual(given)
    }
  })

  it('of a flow is kept when another flow is interleaved, and both are coalesced', () => {
    const other = (n: number) => segment(n, { sourcePort: 41000 })
    const { written } = receivePackets([segment(0), other(0), segment(1), other(1), segment(2), other(2)])
    expect(written).toHaveLength(2)
    expect(written.flatMap(resplit)).toEqual([segment(0), segment(1), segment(2), other(0), other(1), other(2)])
  })
})

describe.each(FAMILIES)('datagrams of a UDP flow, $name', ({ datagram, ipBytes, pod, withOptions }) => {
  const headers = ipBytes + udp.HEADER_LEN

  it('of equal size become one super-packet, a shorter one ends it', () => {
    const given = [datagram(0), datagram(1), datagram(2, { payload: countingBytes(10) }), datagram(3)]
    const { written } = receivePackets(given)
    expect(written[0]!.vnet).toEqual({
      flags: virtioNet.FLAG_NEEDS_CSUM,
      gsoType: virtioNet.GSO_UDP_L4,
      headerLength: headers,
      gsoSize: SIZE,
      checksumStart: ipBytes,
      checksumOffset: 6,
    })
    expect(lengthsOf(written)).toEqual([headers + 210, headers + SIZE])
    expect(written.flatMap(resplit)).toEqual(given)
  })

  it('are at most 64', () => {
    const given = Array.from({ length: 65 }, (_, n) => datagram(n))
    expect(lengthsOf(receiveBatch(given).written)).toEqual([headers + 64 * SIZE, headers + SIZE])
  })

  it('are not coalesced when merging of UDP is off', () => {
    expectSeparate([datagram(0), datagram(1)], { settings: { mergeUdp: false } })
  })

  it.each<[string, UdpOptions]>([
    ['source address', { source: pod(1, 9) }],
    ['destination address', { destination: pod(2, 9) }],
    ['source port', { sourcePort: 4001 }],
    ['destination port', { destinationPort: 5001 }],
    ['TTL', { ttl: 62 }],
    ['TOS', { tos: 1 }],
    ['a longer payload', { payload: countingBytes(SIZE + 1) }],
    ['an empty payload', { payload: new Uint8Array(0) }],
    ['no checksum', { checksum: 'unused' }],
    ['a bad checksum', { checksum: 'bad' }],
    ['IP options', withOptions],
  ])('that differ are not coalesced: %s', (_, second) => expectSeparate([datagram(0), datagram(1, second)]))
})

describe('IPv4 segments', () => {
  it('with DF may have any identification, which has no meaning then', () => {
    const given = [V4.segment(0), V4.segment(1, { identification: 9 }), V4.segment(2, { identification: 0 })]
    expect(receivePackets(given).written).toHaveLength(1)
  })

  it('without DF need consecutive identifications, also over the wrap', () => {
    const clear = (n: number, identification: number) => V4.segment(n, { fragmentWord: 0, identification })
    const following = [clear(0, 0xfffe), clear(1, 0xffff), clear(2, 0)]
    expectWrites(following, [40 + 3 * SIZE])
    expect(receivePackets([clear(0, 5), clear(1, 7)]).written).toHaveLength(2)
    expect(receivePackets([clear(0, 5), clear(1, 5)]).written).toHaveLength(2)
  })
})

it.each<[string, Family, IpOptions, IpOptions?]>([
  ['DF', V4, { fragmentWord: 0 }],
  ['reserved IP flag', V4, { fragmentWord: ipv4.DONT_FRAGMENT | 0x8000 }],
  ['source address, first word', V6, { source: 'fd00:11:244:1::2' }],
  ['source address, last bit', V6, { source: 'fd00:10:244:1::3' }],
  ['source address, third word', V6, { source: 'fd00:10:244:1:1::2' }],
  ['flow label', V6, { flowLabel: 0xabcdf }],
  ['flow label, upper bits', V6, { flowLabel: 0xbbcde }],
  ['atomic fragments', V6, V6.fragment(0, 0), V6.fragment(0, 0)],
])('a field of one family prevents coalescing: %s', (_, { segment, datagram }, second, first = {}) => {
  for (const build of [segment, datagram]) {
    expectSeparate([build(0, first), build(1, second)], { settings: { sourceCheck: 'off' } })
  }
})

it('an IPv4 and an IPv6 flow with equal ports and sequence numbers are coalesced separately', () => {
  const { written } = receivePackets([V6.segment(0), V4.segment(0), V6.segment(1), V4.segment(1)])
  expect(gsoTypes(written)).toEqual([virtioNet.GSO_TCPV6, virtioNet.GSO_TCPV4])
  expect(written.flatMap(resplit)).toEqual([V6.segment(0), V6.segment(1), V4.segment(0), V4.segment(1)])
})
