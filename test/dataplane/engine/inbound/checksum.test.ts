// Inner checksums on arrival, and two things that only a kernel VTEP on the same host sends: partial checksums, and
// super-packets in one datagram.
import { describe, expect, it } from 'vitest'
import * as ipv4 from '../../../../dataplane/wire/ipv4.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import { receiveDatagrams, receivePackets } from '../../../support/engine/arrival.ts'
import { MTU, packetsIn, plainWrite } from '../../../support/engine/engine-pair.ts'
import { FAMILIES, V4, V6 } from '../../../support/engine/families.ts'
import { countingBytes, transportOf, viewOf } from '../../../support/engine/packets.ts'
import { resplit, withChecksums } from '../../../support/engine/resplit.ts'
import { vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const payload = countingBytes(100)

describe.each(FAMILIES)('a bad transport checksum, $name', ({ tcpPacket, udpPacket, segment, withOptions }) => {
  it.each([
    ['TCP', tcpPacket({ payload, checksum: 'bad' })],
    ['UDP', udpPacket({ payload, checksum: 'bad' })],
    ['TCP with IP options', tcpPacket({ payload, ...withOptions, checksum: 'bad' })],
  ])('passes unchanged and alone, and is counted: %s', (_, packet) => {
    const { written, b } = receivePackets([packet])
    expect(written).toEqual([plainWrite(packet)])
    expect(b.counters.get('inbound.checksum.bad')).toBe(1)
  })

  it('is not corrected by coalescing', () => {
    const given = [segment(0), segment(1), segment(2, { checksum: 'bad' }), segment(3), segment(4)]
    const { written } = receivePackets(given)
    expect(written).toHaveLength(3)
    expect(written[1]).toEqual(plainWrite(given[2]!))
    expect(written.flatMap(resplit)).toEqual(given)
  })
})

it.each([
  ['is allowed over IPv4', V4, 0],
  ['is counted as bad over IPv6', V6, 2],
])('a missing UDP checksum passes unchanged, is never coalesced, and %s', (_, { datagram }, bad) => {
  const given = [0, 1].map((n) => datagram(n, { checksum: 'unused' }))
  const { written, b } = receivePackets(given)
  expect(written).toEqual(given.map(plainWrite))
  expect(b.counters.get('inbound.checksum.bad')).toBe(bad)
})

describe.each(FAMILIES)('a partial checksum, $name', ({ tcpPacket, udpPacket, segment, withOptions, fragment }) => {
  it.each([
    ['TCP', tcpPacket({ payload, checksum: 'partial' }), tcp.CHECKSUM_OFFSET],
    ['TCP without payload', tcpPacket({ checksum: 'partial' }), tcp.CHECKSUM_OFFSET],
    ['TCP with IP options', tcpPacket({ payload, ...withOptions, checksum: 'partial' }), 16],
    ['UDP', udpPacket({ payload, checksum: 'partial' }), 6],
  ])('is written as partial: %s', (_, packet, checksumOffset) => {
    const { written, b } = receivePackets([packet])
    expect(packetsIn(written)).toEqual([packet])
    expect(written[0]!.vnet).toMatchObject({
      flags: virtioNet.FLAG_NEEDS_CSUM,
      gsoType: virtioNet.GSO_NONE,
      gsoSize: 0,
      checksumStart: transportOf(packet).ipBytes,
      checksumOffset,
    })
    expect(b.counters.get('inbound.checksum.partial')).toBe(1)
    expect(b.counters.get('inbound.checksum.bad')).toBe(0)
  })

  it('coalesces with partial and complete ones', () => {
    const given = [segment(0, { checksum: 'partial' }), segment(1), segment(2, { checksum: 'partial' })]
    const { written } = receivePackets(given)
    expect(written).toHaveLength(1)
    expect(written.flatMap(resplit)).toEqual(given.map(withChecksums))
  })

  it('of UDP coalesces too', () => {
    const given = [0, 1].map((n) => udpPacket({ payload, identification: n, checksum: 'partial' }))
    const { written } = receivePackets(given)
    expect(written).toHaveLength(1)
    expect(written.flatMap(resplit)).toEqual(given.map(withChecksums))
  })

  it.each(['partial', 'bad'] as const)('is not verified in a fragment: %s', (checksum) => {
    const packet = udpPacket({ payload, checksum, ...fragment(0, 1) })
    const { written, b } = receivePackets([packet])
    expect(written).toEqual([plainWrite(packet)])
    expect(b.counters.get('inbound.checksum.bad')).toBe(0)
  })
})

describe.each(FAMILIES)('a TCP super-packet in one datagram, $name', ({ tcpPacket, ipBytes, gsoTcp }) => {
  const leastMtu = gsoTcp === virtioNet.GSO_TCPV4 ? 576 : 1280
  const options = { payload: countingBytes(20_000), tcpOptions: countingBytes(12), identification: 7 }
  const packet = tcpPacket({ ...options, flags: tcp.FLAG_ACK | tcp.FLAG_PSH, checksum: 'partial' })

  it('is written to be segmented at what fits the least MTU, and counts as packets that fill the tunnel’s', () => {
    const { written, b } = receivePackets([packet])
    expect(packetsIn(written)).toEqual([packet])
    expect(written[0]!.vnet).toEqual({
      flags: virtioNet.FLAG_NEEDS_CSUM,
      gsoType: gsoTcp,
      headerLength: ipBytes + 32,
      gsoSize: leastMtu - ipBytes - 32,
      checksumStart: ipBytes,
      checksumOffset: tcp.CHECKSUM_OFFSET,
    })
    for (const segment of written.flatMap(resplit)) expect(segment.length).toBeLessThanOrEqual(leastMtu)
    expect(b.counters.get('inbound.packets.passed')).toBe(15)
  })

  const pushed = { ...options, flags: tcp.FLAG_ACK | tcp.FLAG_PSH, checksum: 'partial' } as const
  const payloadFor = (length: number, tcpBytes = 32) => countingBytes(length - ipBytes - tcpBytes)

  it.each([MTU, leastMtu + 1])('may have only %i bytes, and then counts as one packet', (length) => {
    const small = tcpPacket({ ...pushed, payload: payloadFor(length) })
    const { written, b } = receivePackets([small])
    expect(packetsIn(written)).toEqual([small])
    expect(written[0]!.vnet).toMatchObject({ gsoType: gsoTcp, gsoSize: leastMtu - ipBytes - 32 })
    expect(b.counters.get('inbound.packets.passed')).toBe(1)
  })

  it.each([
    ['that fits the least MTU', { payload: payloadFor(leastMtu) }],
    ['without PSH', { flags: tcp.FLAG_ACK }],
    ['with urgent data', { flags: pushed.flags | tcp.FLAG_URG }],
    ['with room for a signature', { tcpOptions: countingBytes(16), payload: payloadFor(MTU, 36) }],
    ['with a complete checksum', { checksum: 'good' as const }],
  ])('is not suspected in a packet %s', (_, difference) => {
    const single = tcpPacket({ ...pushed, payload: payloadFor(MTU), ...difference })
    const { written } = receivePackets([single])
    expect(packetsIn(written)).toEqual([single])
    expect(written[0]!.vnet.gsoType).toBe(virtioNet.GSO_NONE)
  })

  it('keeps its position among the other segments of its flow', () => {
    const before = tcpPacket({ payload: countingBytes(50), sequence: 1, identification: 1 })
    const late = tcpPacket({ ...options, sequence: 51, identification: 2, checksum: 'partial' })
    const { written } = receivePackets([before, late])
    expect(packetsIn(written)).toEqual([before, late])
  })

  it('may be as large as a datagram allows', () => {
    const largest = tcpPacket({ payload: countingBytes(65507 - 22 - ipBytes - 20), checksum: 'partial' })
    const { written } = receivePackets([largest])
    expect(packetsIn(written)).toEqual([largest])
  })
})

it('a TCP super-packet in ipip is written to be segmented at what fits the least MTU', () => {
  const packet = V4.tcpPacket({ payload: countingBytes(20_000), checksum: 'partial' })
  const { written } = receivePackets([packet], { encapsulation: 'ipip' })
  expect(written[0]!.vnet).toMatchObject({ gsoType: virtioNet.GSO_TCPV4, gsoSize: 576 - 40 })
})

describe.each(FAMILIES)('a UDP super-packet in one datagram, $name', ({ udpPacket, ipBytes }) => {
  const packet = udpPacket({ payload: countingBytes(6000), checksum: 'partial' })

  it('with its segment size is not segmented there, but written as a super-packet of that size', () => {
    const { written, b } = receiveDatagrams([vxlanFrame(packet)], { segmentSize: 1200 })
    expect(packetsIn(written)).toEqual([packet])
    expect(written[0]!.vnet).toMatchObject({ gsoType: virtioNet.GSO_UDP_L4, gsoSize: 1200 })
    expect(written[0]!.vnet).toMatchObject({ checksumStart: ipBytes, checksumOffset: 6 })
    expect(written.flatMap(resplit)).toHaveLength(5)
    expect(b.counters.get('inbound.packets.read')).toBe(5)
  })

  it('that would fit the MTU is several datagrams nevertheless', () => {
    const small = udpPacket({ payload: countingBytes(250), checksum: 'partial' })
    const { written } = receiveDatagrams([vxlanFrame(small)], { segmentSize: 100 })
    expect(written).toHaveLength(1)
    expect(written[0]!.vnet).toMatchObject({ gsoType: virtioNet.GSO_UDP_L4, gsoSize: 100 })
    expect(written.flatMap(resplit).map((segment) => segment.length - ipBytes - 8)).toEqual([100, 100, 50])
  })

  it('without a segment size is one large datagram, and stays one', () => {
    const { written } = receivePackets([packet])
    expect(packetsIn(written)).toEqual([packet])
    expect(written[0]!.vnet).toMatchObject({ flags: virtioNet.FLAG_NEEDS_CSUM, gsoType: 0, gsoSize: 0 })
  })
})

describe.each(FAMILIES)('a partial checksum that is also correct by chance, $name', (family) => {
  /** Returns a packet whose last word, 0 at first, makes up the difference between its correct and its partial checksum. */
  function ambiguous(protocol: 'tcp' | 'udp', payloadBytes: number): Uint8Array {
    const packet = family[`${protocol}Packet`]({ payload: new Uint8Array(payloadBytes), checksum: 'partial' })
    const field = family.ipBytes + (protocol === 'tcp' ? tcp.CHECKSUM_OFFSET : 6)
    const difference = viewOf(withChecksums(packet)).getUint16(field) - viewOf(packet).getUint16(field)
    viewOf(packet).setUint16(packet.length - 2, (difference + 0xffff) % 0xffff)
    expect(withChecksums(packet)).toEqual(packet)
    return packet
  }

  it('does not hide a TCP super-packet', () => {
    const { written } = receivePackets([ambiguous('tcp', 20_000)])
    expect(written[0]!.vnet.gsoType).toBe(family.gsoTcp)
  })

  it.each([100, 1200])('does not make one datagram of five with %i bytes', (segmentSize) => {
    const { written } = receiveDatagrams([vxlanFrame(ambiguous('udp', 5 * segmentSize))], { segmentSize })
    expect(written.flatMap(resplit)).toHaveLength(5)
  })

  it('is taken as complete in a single packet', () => {
    const packet = ambiguous('tcp', 1000)
    const { written, b } = receivePackets([packet])
    expect(packetsIn(written)).toEqual([packet])
    expect(b.counters.get('inbound.checksum.partial')).toBe(0)
  })
})

describe.each(FAMILIES)('packets larger than the MTU with a complete checksum, $name', ({ udpPacket }) => {
  it('pass unchanged', () => {
    const packet = udpPacket({ payload: countingBytes(9000) })
    expect(receivePackets([packet]).written).toEqual([plainWrite(packet)])
  })
})

describe.each(FAMILIES)('invalid transport headers, $name', ({ ipPacket, tcpPacket, udpPacket, ipBytes }) => {
  const withByte = (packet: Uint8Array, at: number, value: number): Uint8Array => {
    packet[at] = value
    return packet
  }
  it.each([
    ['a TCP header longer than the packet', withByte(tcpPacket(), ipBytes + 12, 0xf0)],
    ['a TCP header shorter than it may be', withByte(tcpPacket({ payload }), ipBytes + 12, 0x40)],
    ['a UDP length that is not that of the packet', withByte(udpPacket({ payload }), ipBytes + 5, 9)],
    ['a protocol without ports', ipPacket(47, payload)],
    ['no next header, with bytes behind', ipPacket(59, payload)],
    ['no transport header at all', ipPacket(6, new Uint8Array(0))],
  ])('pass alone; the pod decides: %s', (_, packet) => {
    const neighbours = [udpPacket({ payload }), packet, udpPacket({ payload })]
    const { written } = receivePackets(neighbours)
    expect(written).toContainEqual(plainWrite(packet))
    expect(written.flatMap(resplit)).toHaveLength(3)
  })

  it('as do transport parts too short for a header', () => {
    for (const protocol of [ipv4.PROTOCOL_TCP, ipv4.PROTOCOL_UDP]) {
      for (let bytes = 0; bytes < 8; bytes++) {
        const short = ipPacket(protocol, countingBytes(bytes, 1))
        expect(receivePackets([short]).written).toEqual([plainWrite(short)])
      }
    }
  })
})
