// Packets from one node's TUN to the other's, singly and in bulk: what is read on one is written on the other.
import { describe, expect, it } from 'vitest'
import { HOP_BY_HOP } from '../../../dataplane/wire/ipv6-extension.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import {
  enginePair,
  MTU,
  type NodeOptions,
  packetsIn,
  plainWrite,
  recordSteps,
  toWritten,
} from '../../support/engine/engine-pair.ts'
import { FAMILIES, V4, V6 } from '../../support/engine/families.ts'
import {
  countingBytes,
  fromTun,
  ip,
  ip6,
  PADDING_HEADER,
  partialFromTun,
  superFromTun,
  viewOf,
} from '../../support/engine/packets.ts'
import { packetsOf, resplit, withChecksums } from '../../support/engine/resplit.ts'
import { cross } from '../../support/engine/underlay-tap.ts'

const parseAddress = (text: string) => (text.includes(':') ? ip6(text) : ip(text))

/** Asserts that packets cross byte for byte and in order, each in its own write, and are counted as passed. */
function expectUnchanged(packets: readonly Uint8Array[], options?: NodeOptions): void {
  const { a, b } = enginePair(options)
  a.send(...packets)
  expect(b.receive()).toEqual(packets.map(plainWrite))
  expect(a.counters.get('outbound.packets.passed')).toBe(packets.length)
  expect(b.counters.get('inbound.packets.passed')).toBe(packets.length)
  expect(b.counters.get('inbound.checksum.bad')).toBe(0)
}

describe.each(FAMILIES)('a packet from pod to pod, $name', (family) => {
  const { ipPacket, tcpPacket, udpPacket, icmpEcho, sized, fragment, withOptions, pod, ipBytes } = family

  it.each([
    ['a ping', icmpEcho()],
    ['TCP', tcpPacket({ payload: countingBytes(99) })],
    ['UDP', udpPacket({ payload: countingBytes(99) })],
    ['TTL 1', udpPacket({ ttl: 1 })],
    ['a bare header', ipPacket(59, new Uint8Array(0))],
    ['one byte of another protocol', ipPacket(47, countingBytes(1))],
    ['a fragment too short for ports', ipPacket(6, new Uint8Array(3), fragment(800, 0))],
    ['an empty fragment', ipPacket(17, new Uint8Array(0), fragment(8, 0))],
  ])('arrives as it was sent: %s', (_, packet) => expectUnchanged([packet]))

  it.each([8951, 65535 - 50])('of %i bytes crosses whole where the underlay MTU allows it', (mtuBytes) => {
    expectUnchanged([sized(mtuBytes)], { settings: { mtuBytes } })
  })

  it('in fragments is never coalesced, and their payload is not read as a transport header', () => {
    const whole = udpPacket({ payload: countingBytes(4000) }).slice(ipBytes)
    const part = (at: number, more: 0 | 1) => ipPacket(17, whole.slice(at, at + 1376), fragment(at, more))
    expectUnchanged([part(0, 1), part(1376, 1), part(2752, 0), part(0, 1)])
  })

  it.each([0, 1, 2, 101, 1381])('has its partial checksum completed before it leaves: %i bytes of payload', (bytes) => {
    const partial = { payload: countingBytes(bytes), checksum: 'partial' } as const
    for (const packet of [tcpPacket(partial), udpPacket(partial), tcpPacket({ ...partial, ...withOptions })]) {
      const { tap, written } = cross(partialFromTun(packet))
      expect(tap.takePackets()).toEqual([withChecksums(packet)])
      expect(packetsIn(written)).toEqual([withChecksums(packet)])
    }
  })

  it('keeps a checksum that is marked as verified', () => {
    const packet = tcpPacket({ payload: countingBytes(10) })
    expect(cross(fromTun(packet, { flags: virtioNet.FLAG_DATA_VALID })).written).toEqual([plainWrite(packet)])
  })

  it('is traced step by step under one id on both nodes', () => {
    const { a, b } = enginePair()
    const out = recordSteps(a)
    const back = recordSteps(b)
    a.send(icmpEcho())
    b.receive()
    expect(out.map((step) => step.kind)).toEqual(['tun-read', 'lookup', 'fit', 'encap', 'send'])
    expect(back.map((step) => step.kind)).toEqual(['receive', 'decap', 'source-check', 'ecn', 'tun-write'])
    const lease = (node: number) => ({
      prefix: { address: parseAddress(pod(node, 0)), length: family === V4 ? 24 : 64 },
    })
    expect(out[1]).toMatchObject({ destination: parseAddress(pod(2, 3)), entry: lease(2) })
    expect(back[2]).toMatchObject({ source: parseAddress(pod(1, 2)), entry: lease(1) })
    const ids = new Set([...out, ...back].flatMap((step) => ('id' in step ? [step.id] : [])))
    expect(ids.size).toBe(1)
  })
})

it('an IPv6 packet crosses with up to eight extension headers', () => {
  expectUnchanged([V6.udpPacket({ extensions: [[HOP_BY_HOP, PADDING_HEADER[1]], PADDING_HEADER] })])
  expectUnchanged([V6.udpPacket({ extensions: Array(8).fill(PADDING_HEADER) })])
})

it.each([
  ['IPv4 with DF', V4, {}, MTU],
  ['IPv4 without DF', V4, { fragmentWord: 0 }, Infinity],
  ['IPv6', V6, {}, MTU],
])('every size up to beyond the MTU is delivered intact or answered: %s', (_, family, options, largest) => {
  const { a, b } = enginePair()
  for (let bytes = family.ipBytes + 8; bytes <= MTU + 40; bytes++) {
    const packet = family.sized(bytes, options)
    a.send(packet)
    expect([packetsIn(b.receive()), a.takeWritten().length]).toEqual(bytes <= largest ? [[packet], 0] : [[], 1])
  }
})

describe.each(FAMILIES)('a super-packet, $name', ({ tcpPacket, udpPacket, ipBytes, gsoTcp }) => {
  const headers = ipBytes + tcp.HEADER_LEN
  const payload = countingBytes(40_000)
  const given = tcpPacket({ payload, checksum: 'partial', flags: tcp.FLAG_ACK | tcp.FLAG_PSH })
  const count = Math.ceil(payload.length / 1390)

  it.each([
    ['TCP', given, gsoTcp, headers],
    ['UDP', udpPacket({ payload, checksum: 'partial' }), virtioNet.GSO_UDP_L4, ipBytes + 8],
  ])('of %s is segmented and counted as its segments, and coalesced on arrival', (_, packet, gsoType, headerLength) => {
    const read = superFromTun(packet, 1390)
    const { a, written } = cross(read)
    expect(written).toEqual([{ vnet: { ...toWritten(read).vnet, gsoType, headerLength }, packet }])
    expect(a.counters.get('outbound.packets.read')).toBe(count)
    expect(a.counters.get('outbound.bytes.passed')).toBe(payload.length + count * headerLength)
  })

  it('is the same when the receiver gets single datagrams', () => {
    const segments = cross(superFromTun(given, 1390), { receivesMerged: false }).written.flatMap(resplit)
    expect(segments).toHaveLength(count)
    expect(Buffer.concat(segments.map((segment) => segment.subarray(headers)))).toEqual(Buffer.from(payload))
  })

  it('with a tiny segment size leaves in as many sends as it needs', () => {
    const read = superFromTun(tcpPacket({ payload: countingBytes(3000), checksum: 'partial' }), 3)
    const segments = cross(read, { queueLength: 256 }).written.flatMap(resplit)
    expect(segments).toHaveLength(1000)
    expect(segments).toEqual(packetsOf(read))
  })
})

describe.each(FAMILIES)('small packets, $name', ({ udpPacket, ipBytes }) => {
  it('of one size to one peer leave in one send', () => {
    const { a, b } = enginePair()
    const packets = Array.from({ length: 40 }, (_, n) =>
      udpPacket({ payload: countingBytes(18, n), identification: n }),
    )
    a.send(...packets)
    expect(a.counters.get('outbound.messages.sent')).toBe(1)
    expect(b.receive().flatMap(resplit)).toEqual(packets)
  })

  it('of several flows keep their order within each flow', () => {
    const { a, b } = enginePair()
    const packets = Array.from({ length: 60 }, (_, n) =>
      udpPacket({ sourcePort: 4000 + (n % 3), payload: countingBytes(50, n), identification: Math.floor(n / 3) }),
    )
    a.send(...packets)
    const arrived = b.receive().flatMap(resplit)
    expect(arrived).toHaveLength(60)
    for (let flow = 0; flow < 3; flow++) {
      const ofFlow = (list: Uint8Array[]) =>
        list.filter((packet) => udp.getSourcePort(viewOf(packet), ipBytes) === 4000 + flow)
      expect(ofFlow(arrived)).toEqual(ofFlow(packets))
    }
  })
})
