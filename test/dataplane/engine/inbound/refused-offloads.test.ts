// Super-packets and partial checksums of a kernel VTEP on the same host, on a TUN that refuses them: finished in
// software, written singly and in order; only a packet that is refused even then is dropped.
import { describe, expect, test } from 'vitest'
import { EAGAIN, EINVAL, EIO } from '../../../../dataplane/driver/errno.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import { receiveDatagrams, receiveMore, receivePackets } from '../../../support/engine/arrival.ts'
import { enginePair, isPlain, type NodeOptions, packetsIn, type Written } from '../../../support/engine/engine-pair.ts'
import type { Family } from '../../../support/engine/families.ts'
import { V4, V6 } from '../../../support/engine/families.ts'
import { countingBytes, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'
import { resplit, withChecksums } from '../../../support/engine/resplit.ts'
import { vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const ENOMEM = 12
const partial = { checksum: 'partial', identification: 7 } as const
const BULK = { ...partial, payload: countingBytes(20_000), flags: tcp.FLAG_ACK | tcp.FLAG_PSH }
const UDP_BULK = { ...partial, payload: countingBytes(6000) }
const errnoFor =
  (errno: number) =>
  (written: Written): number =>
    isPlain(written) ? 0 : errno

const SMALL = { ...partial, payload: countingBytes(99) }
const wholeSegments = (family: Family, count: number, leastMtu: number) =>
  family.tcpPacket({ ...BULK, payload: countingBytes(count * (leastMtu - family.ipBytes - tcp.HEADER_LEN)) })

/** Name, packet, segment size of its datagram, and the offload that is disabled after repeated refusals. */
const OFFLOADED = [
  ['a TCP super-packet', tcpPacket(BULK), 0, 'tun-short-tail'],
  ['a TCP super-packet of whole segments', wholeSegments(V4, 14, 576), 0, 'tun-gso-tcp4'],
  ['a TCPv6 super-packet', wholeSegments(V6, 10, 1280), 0, 'tun-gso-tcp6'],
  ['a UDP super-packet', udpPacket(UDP_BULK), 1200, 'tun-gso-udp'],
  ['a UDPv6 super-packet', V6.udpPacket(UDP_BULK), 1200, 'tun-gso-udp'],
  ['a partial TCP checksum', tcpPacket(SMALL), 0, 'tun-checksum'],
  ['a partial UDP checksum', udpPacket(SMALL), 0, 'tun-checksum'],
  ['a large UDP datagram', udpPacket(UDP_BULK), 0, 'tun-checksum'],
] as const

describe.each(OFFLOADED)('%s that the TUN refuses', (_, packet, segmentSize, downgrade) => {
  const receive = (options?: NodeOptions) => receiveDatagrams([vxlanFrame(packet)], { segmentSize }, options)
  /** The packets that a kernel delivers if it accepts the write. */
  const expected = receive().written.flatMap(resplit)

  test.each([
    ['EINVAL', EINVAL],
    ['EIO', EIO],
    ['ENOMEM', ENOMEM],
  ])('with %s is finished in software and written packet by packet, in order', (_name, errno) => {
    const { written, b } = receive({ refuseWrite: errnoFor(errno) })
    expect(packetsIn(written)).toEqual(expected)
    expect(written.every(isPlain)).toBe(true)
    expect(b.counters.get('inbound.packets.passed')).toBe(expected.length)
    const counter = downgrade === 'tun-checksum' ? 'inbound.checksum.refused' : 'inbound.super-packets.refused'
    expect(b.counters.get(counter)).toBe(1)
  })

  test('repeatedly is finished without another try, and the downgrade is counted once', () => {
    const { b } = receive({ refuseWrite: errnoFor(EINVAL) })
    const again = () => receiveMore(b, [packet], { segmentSize })
    for (let round = 0; round < 2; round++) expect(packetsIn(again())).toEqual(expected)
    expect(b.counters.get(`downgrade.${downgrade}`)).toBe(1)
    const calls = b.counters.get('inbound.calls.write')
    expect(packetsIn(again())).toEqual(expected)
    expect(b.counters.get('inbound.calls.write')).toBe(calls + expected.length)
    expect(b.counters.get(`downgrade.${downgrade}`)).toBe(1)
  })

  test('in every form is dropped, and no offload is disabled', () => {
    const { written, b } = receive({ refuseWrite: () => EINVAL })
    expect(written).toEqual([])
    expect(b.counters.dropped('inbound', 'tun-rejected').packets).toBe(expected.length)
    for (let round = 0; round < 3; round++) receiveMore(b, [packet], { segmentSize })
    expect(b.counters.get(`downgrade.${downgrade}`)).toBe(0)
  })

  test('because it is full is not segmented: its segments would be refused too', () => {
    const { b } = receive({ refuseWrite: () => EAGAIN })
    const whenAccepted = receive().b.counters.get('inbound.packets.passed')
    expect(b.counters.dropped('inbound', 'tun-backpressure').packets).toBe(whenAccepted)
    expect(b.counters.get('inbound.calls.write')).toBe(1)
  })

  test('because it is down costs one more call', () => {
    const { b } = receive({ refuseWrite: () => EIO })
    expect(b.counters.dropped('inbound', 'tun-down').packets).toBe(expected.length)
    expect(b.counters.get('inbound.calls.write')).toBe(2)
  })
})

test('a segment that is refused is dropped alone', () => {
  let writes = 0
  const expected = receivePackets([tcpPacket(BULK)]).written.flatMap(resplit)
  const refuseWrite = (written: Written): number => (isPlain(written) && ++writes !== 3 ? 0 : EINVAL)
  const { written, b } = receivePackets([tcpPacket(BULK)], { refuseWrite })
  expect(packetsIn(written)).toEqual(expected.filter((_, index) => index !== 2))
  expect(b.counters.dropped('inbound', 'tun-rejected')).toEqual({ packets: 1, bytes: 576 - 40 })
})

test('a refused super-packet keeps its position in its flow', () => {
  const segment = (identification: number, sequence: number, bytes: number) =>
    tcpPacket({ ...partial, sequence, identification, payload: countingBytes(bytes) })
  const given = [segment(1, 1, 100), segment(2, 101, 5000), segment(6, 5101, 100), segment(7, 5201, 100)]
  const whole = receivePackets(given)
  const { written } = receivePackets(given, { refuseWrite: errnoFor(EINVAL) })
  expect(packetsIn(written)).toEqual(whole.written.flatMap(resplit))
})

test('packets that were coalesced here and are refused have no partial checksum where that is refused as well', () => {
  const segments = [0, 1, 2].map((n) =>
    tcpPacket({ ...partial, sequence: n * 100, identification: n, payload: countingBytes(100, n) }),
  )
  const { written } = receivePackets(segments, { refuseWrite: errnoFor(EINVAL) })
  expect(packetsIn(written)).toEqual(segments.map(withChecksums))
})

test('partial checksums are still written after GSO writes were disabled', () => {
  const { b } = enginePair({ refuseWrite: ({ vnet }) => (vnet.gsoType === virtioNet.GSO_NONE ? 0 : EINVAL) })
  for (let round = 0; round < 4; round++) receiveMore(b, [tcpPacket(BULK)])
  expect(receiveMore(b, [udpPacket(SMALL)])).toMatchObject([{ vnet: { flags: virtioNet.FLAG_NEEDS_CSUM } }])
})
