// Coalesced packets that the TUN refuses: each packet is written singly, as it arrived, and a kind that is refused
// repeatedly is not coalesced any more.
import { describe, expect, test } from 'vitest'
import { EINVAL, EIO } from '../../../../dataplane/driver/errno.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import { receiveMore, receivePackets } from '../../../support/engine/arrival.ts'
import { packetsIn, type Written } from '../../../support/engine/engine-pair.ts'
import { V4 } from '../../../support/engine/families.ts'
import { countingBytes, IPV6 } from '../../../support/engine/packets.ts'
import { resplit } from '../../../support/engine/resplit.ts'

const { segment, datagram } = V4
const isGso = ({ vnet }: Written): boolean => vnet.gsoType !== virtioNet.GSO_NONE
const refuseGso = (written: Written): number => (isGso(written) ? EINVAL : 0)

const { FLAG_ACK, FLAG_PSH } = tcp
const TCP = [0, 1, 2, 3].map((n) => segment(n, { flags: n === 3 ? FLAG_ACK | FLAG_PSH : FLAG_ACK }))
const UDP = [0, 1, 2, 3].map((n) => datagram(n))
const SHORT_TAIL = [segment(0), segment(1), segment(2, { payload: countingBytes(30) })]

describe('packets whose coalescing is refused with EINVAL', () => {
  test.each([
    ['TCP', TCP],
    ['TCP with a short tail', SHORT_TAIL],
    ['TCP with options', [0, 1].map((n) => segment(n, { tcpOptions: countingBytes(12) }))],
    ['TCPv6', [0, 1, 2].map((n) => segment(n, { ...IPV6, flags: n === 2 ? FLAG_ACK | FLAG_PSH : FLAG_ACK }))],
    ['UDPv6', [0, 1, 2].map((n) => datagram(n, IPV6))],
    ['UDP', UDP],
    ['UDP with a short tail', [datagram(0), datagram(1, { payload: countingBytes(7) })]],
  ])('are written singly, byte for byte as they arrived: %s', (_, packets) => {
    const { written, b } = receivePackets(packets, { refuseWrite: refuseGso })
    expect(packetsIn(written)).toEqual(packets)
    expect(written.every(({ vnet }) => vnet.flags === 0)).toBe(true)
    expect(b.counters.get('inbound.packets.passed')).toBe(packets.length)
    expect(b.counters.get('inbound.super-packets.refused')).toBe(1)
    expect(b.counters.get('inbound.super-packets')).toBe(0)
  })

  test('keep the partial checksum of those that had one', () => {
    const packets = [segment(0, { checksum: 'partial' }), segment(1), segment(2, { checksum: 'partial' })]
    const { written } = receivePackets(packets, { refuseWrite: refuseGso })
    expect(packetsIn(written)).toEqual(packets)
    expect(written.map(({ vnet }) => vnet.flags)).toEqual([1, 0, 1])
    expect(written.flatMap(resplit)).toEqual([0, 1, 2].map((n) => segment(n)))
  })

  test('keep their position among the packets of other flows', () => {
    const other = segment(9, { sourcePort: 777 })
    const packets = [TCP[0]!, other, TCP[1]!]
    const { written } = receivePackets(packets, { refuseWrite: refuseGso })
    expect(packetsIn(written)).toEqual([TCP[0], TCP[1], other])
  })

  test('are dropped singly where even that is refused', () => {
    const { written, b } = receivePackets(UDP, { refuseWrite: () => EINVAL })
    expect(written).toEqual([])
    expect(b.counters.dropped('inbound', 'tun-rejected').packets).toBe(UDP.length)
    expect(b.counters.get('downgrade.tun-gso-udp')).toBe(0)
  })
})

test('coalesced packets that fail for another reason are dropped together', () => {
  const { b } = receivePackets(UDP, { refuseWrite: () => EIO })
  expect(b.counters.get('inbound.calls.write')).toBe(1)
  expect(b.counters.dropped('inbound', 'tun-down').packets).toBe(UDP.length)
})

describe('a kind of coalesced packets that is refused three times', () => {
  test.each([
    ['TCP', TCP, 'downgrade.tun-gso-tcp4'],
    ['TCPv6', [0, 1].map((n) => segment(n, IPV6)), 'downgrade.tun-gso-tcp6'],
    ['UDP', UDP, 'downgrade.tun-gso-udp'],
  ] as const)('is given up, and counted once: %s', (_, packets, downgrade) => {
    const { b } = receivePackets(packets, { refuseWrite: refuseGso })
    receiveMore(b, packets)
    expect(b.counters.get(downgrade)).toBe(0)
    receiveMore(b, packets)
    expect(b.counters.get(downgrade)).toBe(1)
    for (let round = 0; round < 4; round++) expect(packetsIn(receiveMore(b, packets))).toEqual(packets)
    expect(b.counters.get('inbound.super-packets.refused')).toBe(3)
    expect(b.counters.get(downgrade)).toBe(1)
  })

  test('leaves the other kinds alone', () => {
    const refuseUdp = ({ vnet }: Written): number => (vnet.gsoType === virtioNet.GSO_UDP_L4 ? EINVAL : 0)
    const { b } = receivePackets(UDP, { refuseWrite: refuseUdp })
    for (let round = 0; round < 4; round++) receiveMore(b, UDP)
    const written = receiveMore(b, TCP)
    expect(written).toHaveLength(1)
    expect(written.flatMap(resplit)).toEqual(TCP)
  })
})

describe('a kernel that refuses a short last segment (Linux 6.6.44, 6.10.3)', () => {
  const refuseShortTail = ({ vnet, packet }: Written): number =>
    vnet.gsoType !== virtioNet.GSO_NONE && (packet.length - vnet.headerLength) % vnet.gsoSize !== 0 ? EINVAL : 0

  test('gets coalesced packets without one from the third time on', () => {
    const { b } = receivePackets(SHORT_TAIL, { refuseWrite: refuseShortTail })
    receiveMore(b, SHORT_TAIL)
    receiveMore(b, SHORT_TAIL)
    expect(b.counters.get('downgrade.tun-short-tail')).toBe(1)
    const written = receiveMore(b, SHORT_TAIL)
    expect(written.map(isGso)).toEqual([true, false])
    expect(written.flatMap(resplit)).toEqual(SHORT_TAIL)
    expect(b.counters.get('downgrade.tun-gso-tcp4')).toBe(0)
  })
})
