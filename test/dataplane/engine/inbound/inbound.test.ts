// Datagrams that arrive: each fault and its reason, the source check, padding, GRO batches, congestion marks.
import { describe, expect, it } from 'vitest'
import type { DropReason } from '../../../../dataplane/drop-reason.ts'
import type { SourceCheckMode } from '../../../../dataplane/settings.ts'
import { ETHERTYPE_IPV4 } from '../../../../dataplane/wire/ethernet.ts'
import * as vxlan from '../../../../dataplane/wire/vxlan.ts'
import {
  expectInboundDrop,
  receiveBatch,
  receiveDatagrams,
  receiveMore,
  receivePackets,
} from '../../../support/engine/arrival.ts'
import {
  enginePair,
  entriesFor,
  NODE_A,
  NODE_B,
  packetsIn,
  recordSteps,
  UNKNOWN_SOURCE,
} from '../../../support/engine/engine-pair.ts'
import { FAMILIES, V4, V6 } from '../../../support/engine/families.ts'
import { countingBytes, type IpOptions, ip, PADDING_HEADER } from '../../../support/engine/packets.ts'
import { resplit } from '../../../support/engine/resplit.ts'
import { tappedPair } from '../../../support/engine/underlay-tap.ts'
import { ENCAP_BYTES, type FrameOptions, groBatch, vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const ping = V4.icmpEcho()

describe('a tunnel header that is not for this node', () => {
  it.each<[DropReason, string, FrameOptions]>([
    ['vxlan-no-vni', 'I flag clear', { flags: 0 }],
    ['vxlan-no-vni', 'I flag clear, others set', { flags: 0xf7 }],
    ['vni-unknown', 'other VNI', { vni: 2 }],
    ['vni-unknown', 'other VNI in the upper byte', { vni: 0x010001 }],
    ['vxlan-reserved-bits', 'first reserved field', { reserved1: 1 }],
    ['vxlan-reserved-bits', 'last reserved byte', { reserved2: 1 }],
    ['vxlan-reserved-bits', 'another flag', { flags: 0x0c }],
    ['vxlan-reserved-bits', 'group policy', { flags: vxlan.FLAG_VNI_VALID | vxlan.FLAG_GBP, reserved1: 0x000007 }],
    ['inner-destination-mac', 'MAC of another node', { destinationMac: NODE_A.mac }],
    ['inner-destination-mac', 'one bit off', { destinationMac: NODE_B.mac + 2 ** 41 }],
    ['inner-source-mac', 'our own MAC', { sourceMac: NODE_B.mac }],
    ['inner-source-mac', 'no MAC', { sourceMac: 0 }],
    ['inner-source-mac', 'a group', { sourceMac: 0x01005e000001 }],
    ['inner-ethertype', 'ARP', { etherType: 0x0806 }],
    ['inner-ethertype', 'a length', { etherType: 46 }],
    ['bad-version', 'EtherType of IPv6, IPv4 inside', { etherType: 0x86dd }],
  ])('is refused: %s, %s', (reason, _, options) => {
    expectInboundDrop(vxlanFrame(ping, options), reason)
  })

  it('is counted as a probe, neither read nor dropped, when the datagram is empty', () => {
    const counters = receiveDatagrams([new Uint8Array(0)]).b.counters.snapshot()
    expect(counters).toMatchObject({ 'inbound.probes': 1, 'inbound.packets.read': 0, 'inbound.dropped.vxlan-short': 0 })
  })

  it('is refused when it is not whole, down to one byte', () => {
    for (let length = 1; length < ENCAP_BYTES; length++) {
      expectInboundDrop(vxlanFrame(ping).slice(0, length), 'vxlan-short')
    }
  })

  it('has its destination MAC among the dropped bytes', () => {
    const pair = enginePair()
    const seen: Uint8Array[] = []
    pair.b.engine.setSink({
      step: (step) => {
        if (step.kind === 'drop') seen.push(pair.memory.bytes.slice(step.at, step.at + step.length))
      },
    })
    const frame = vxlanFrame(ping, { destinationMac: 0x0a0000000099 })
    pair.b.socket.deliver(frame, ip(NODE_A.underlay))
    pair.b.receive()
    expect(seen).toEqual([frame])
  })
})

describe('a malformed inner packet', () => {
  it('is refused at every length below its own', () => {
    for (const inner of [ping, V6.icmpEcho(), V6.udpPacket({ extensions: [PADDING_HEADER, PADDING_HEADER] })]) {
      const frame = vxlanFrame(inner)
      for (let length = ENCAP_BYTES; length < frame.length; length++)
        expectInboundDrop(frame.slice(0, length), 'truncated')
    }
  })

  it.each<[DropReason, string, Uint8Array, number, number]>([
    ['bad-version', 'version 6 behind the EtherType of IPv4', V4.sized(48), 0, 0x65],
    ['bad-header-length', 'a header of four words', V4.sized(48), 0, 0x44],
    ['bad-header-length', 'options longer than the packet', V4.sized(48), 0, 0x4f],
    ['bad-header-length', 'a total length below the header', V4.sized(48), 3, 19],
    ['truncated', 'a total length beyond the datagram', V4.sized(48), 3, 49],
    ['bad-checksum', 'a changed TTL', V4.sized(48), 8, 1],
    ['truncated', 'an extension header beyond the packet', V6.udpPacket(V6.withOptions), 41, 2],
  ])('is refused as %s: %s', (reason, _, packet, at, byte) => {
    const frame = vxlanFrame(packet)
    frame[ENCAP_BYTES + at] = byte
    expectInboundDrop(frame, reason)
  })

  it('of IPv6 is refused behind the EtherType of IPv4, and with more extension headers than any host sends', () => {
    expectInboundDrop(vxlanFrame(V6.icmpEcho(), { etherType: ETHERTYPE_IPV4 }), 'bad-version')
    expectInboundDrop(vxlanFrame(V6.udpPacket({ extensions: Array(9).fill(PADDING_HEADER) })), 'too-many-extensions')
  })

  it('is refused when the kernel truncated the datagram', () => {
    const { a, tap } = tappedPair()
    tap.truncates = true
    a.socket.deliver(vxlanFrame(ping, { destinationMac: NODE_A.mac, sourceMac: NODE_B.mac }), ip(NODE_B.underlay))
    expect(a.receive()).toEqual([])
    expect(a.counters.dropped('inbound', 'rx-truncated').packets).toBe(1)
  })
})

describe.each(FAMILIES)('padding behind the inner packet, $name', ({ udpPacket, icmpEcho }) => {
  it('is removed, however long', () => {
    for (const padding of [1, 18, 1000]) {
      const { written } = receiveDatagrams([vxlanFrame(icmpEcho(), { padding })])
      expect(packetsIn(written)).toEqual([icmpEcho()])
    }
  })

  it('is not payload of coalesced packets', () => {
    const packets = [0, 1].map((n) => udpPacket({ payload: countingBytes(9, n), identification: n }))
    const { written } = receiveDatagrams(packets.map((packet) => vxlanFrame(packet, { padding: 9 })))
    expect(written).toHaveLength(1)
    expect(written.flatMap(resplit)).toEqual(packets)
  })

  it('is included in the bytes of the datagram, received and passed', () => {
    const { b } = receiveDatagrams([vxlanFrame(icmpEcho(), { padding: 18 })])
    expect(b.counters.get('inbound.bytes.passed')).toBe(ENCAP_BYTES + icmpEcho().length + 18)
  })
})

describe.each([
  {
    ...V4,
    lastOf: (node: number) => `10.244.${node}.255`,
    outside: ['10.244.3.4'],
  },
  {
    ...V6,
    lastOf: (node: number) => `fd00:10:244:${node}:ffff:ffff:ffff:ffff`,
    // The first three differ from the source of the pod in one group each.
    outside: ['fd00:10:244:3::2', 'fd01:10:244:1::2', 'fd00:10:245:1::2', 'fe80::1', '::', '::1', 'ff02::1'],
  },
])('the source check, $name', ({ icmpEcho, pod, lastOf, outside }) => {
  const frame = (options?: IpOptions) => vxlanFrame(icmpEcho(options))
  const spoofed = frame({ source: pod(3, 4) })

  it.each<[SourceCheckMode, string, Uint8Array, string?]>([
    ['strict', 'a source in the subnet of the peer', frame()],
    ['strict', 'the first address of the peer', frame({ source: pod(1, 0) })],
    ['strict', 'the last address of both nodes', frame({ source: lastOf(1), destination: lastOf(2) })],
    ['peer', 'a source in the subnet of the peer', frame()],
    ['peer', 'any source from a peer', spoofed],
    ['off', 'any source from any sender', spoofed, UNKNOWN_SOURCE],
  ])('%s accepts %s, and the table does not change', (sourceCheck, _, datagram, from = NODE_A.underlay) => {
    const { written, b } = receiveDatagrams([datagram, frame()], { from }, { settings: { sourceCheck } })
    expect(written).toHaveLength(2)
    expect(b.engine.table.entries()).toEqual(entriesFor(NODE_A))
  })

  it.each(['strict', 'peer'] as const)('%s refuses unknown senders, and destinations of other nodes', (sourceCheck) => {
    expectInboundDrop(frame(), 'unknown-peer', { from: UNKNOWN_SOURCE, settings: { sourceCheck } })
    for (const destination of [...outside, pod(1, 2), lastOf(1), pod(3, 0)]) {
      expectInboundDrop(frame({ destination }), 'inner-destination-foreign', { settings: { sourceCheck } })
    }
  })

  it.each([...outside, lastOf(0), pod(2, 3)])(
    'strict refuses source %s, also behind a packet that passed',
    (source) => {
      expectInboundDrop(frame({ source }), 'inner-source-spoofed')
      const { written, b } = receiveDatagrams([frame(), frame({ source }), frame()])
      expect(written).toHaveLength(2)
      expect(b.counters.dropped('inbound', 'inner-source-spoofed').packets).toBe(1)
    },
  )

  it('refuses from another sender the packet that has just passed', () => {
    const { b, written } = receivePackets([icmpEcho()])
    expect(written).toHaveLength(1)
    expect(receiveMore(b, [icmpEcho()], { from: UNKNOWN_SOURCE })).toEqual([])
  })

  it('is repeated after a lease has moved', () => {
    const { b, written } = receivePackets([icmpEcho()])
    expect(written).toHaveLength(1)
    b.learn(...entriesFor({ ...NODE_A, underlay: UNKNOWN_SOURCE }))
    expect(receiveMore(b, [icmpEcho()])).toEqual([])
    expect(receiveMore(b, [icmpEcho()], { from: UNKNOWN_SOURCE })).toHaveLength(1)
    expect(b.counters.dropped('inbound', 'unknown-peer').packets).toBe(1)
  })
})

it('a node without an IPv6 subnet accepts no IPv6 packet', () => {
  expectInboundDrop(vxlanFrame(V6.icmpEcho()), 'inner-destination-foreign', { settings: { ipv6Subnet: null } })
})

describe.each(FAMILIES)('congestion marks, $name', ({ datagram }) => {
  const NOT_ECT = 0
  const ECT1 = 1
  const ECT0 = 2
  const CE = 3
  const expected = (inner: number, outer: number): number | 'drop' => {
    if (outer === CE) return inner === NOT_ECT ? 'drop' : CE
    return inner === ECT0 && outer === ECT1 ? ECT1 : inner
  }
  const all = [0, 1, 2, 3].flatMap((inner) => [0, 1, 2, 3].map((outer) => [inner, outer] as const))

  it.each(all)('inner %i and outer %i combine as in the kernel', (inner, outer) => {
    const packet = (ecn: number) => datagram(0, { tos: (0x2e << 2) | ecn })
    const { written, b } = receiveDatagrams([vxlanFrame(packet(inner))], { tos: 0x40 | outer })
    const result = expected(inner, outer)
    expect(packetsIn(written)).toEqual(result === 'drop' ? [] : [packet(result)])
    expect(b.counters.dropped('inbound', 'ecn-illegal').packets).toBe(result === 'drop' ? 1 : 0)
  })

  it('of a GRO batch go to every packet of it', () => {
    const packets = (tos: number) => [0, 1, 2].map((n) => datagram(n, { tos }))
    const { bytes, segmentSize } = groBatch(packets(ECT0).map((packet) => vxlanFrame(packet)))
    expect(receiveDatagrams([bytes], { tos: CE, segmentSize }).written.map(resplit)).toEqual([packets(CE)])
  })

  it('have both values in their step', () => {
    const pair = enginePair()
    const steps = recordSteps(pair.b)
    receiveMore(pair.b, [datagram(0, { tos: ECT0 })], { tos: CE })
    expect(steps.find((step) => step.kind === 'ecn')).toMatchObject({ innerBefore: ECT0, outer: CE, inner: CE })
  })
})

describe.each(FAMILIES)('GRO batches, $name', ({ udpPacket, ipBytes }) => {
  it('of ten datagrams of 1472 bytes and one of 200 are eleven packets', () => {
    const sized = (n: number, bytes: number) =>
      udpPacket({ payload: countingBytes(bytes - ENCAP_BYTES - ipBytes - 8, n), identification: n })
    const packets = Array.from({ length: 10 }, (_, n) => sized(n, 1472)).concat(sized(10, 200))
    const { written, b } = receiveBatch(packets)
    expect(b.counters.get('inbound.packets.read')).toBe(11)
    expect(b.counters.get('inbound.packets.passed')).toBe(11)
    expect(written.flatMap(resplit)).toEqual(packets)
  })

  it('with a bad frame among them lose just that one', () => {
    // The rest is coalesced with consecutive identifications: with DF they have no meaning.
    const packets = [0, 9, 1].map((n) => udpPacket({ payload: countingBytes(50, n), identification: n }))
    const frames = packets.map((packet, n) => vxlanFrame(packet, n === 1 ? { vni: 7 } : {}))
    const bytes = Uint8Array.from(Buffer.concat(frames))
    const { written, b } = receiveDatagrams([bytes], { segmentSize: frames[0]!.length })
    expect(written.flatMap(resplit)).toEqual([packets[0], packets[2]])
    expect(b.counters.dropped('inbound', 'vni-unknown')).toEqual({ packets: 1, bytes: frames[1]!.length })
  })

  it('with an impossible segment size are split into segments that are all counted', () => {
    const frame = vxlanFrame(ping)
    for (const segmentSize of [1, 7, ENCAP_BYTES, frame.length - 1, frame.length, 60000]) {
      const { b } = receiveDatagrams([frame], { segmentSize })
      expect(b.counters.get('inbound.bytes.read')).toBe(frame.length)
    }
  })
})

describe('more than one batch', () => {
  it('is received until the socket is empty', () => {
    const packets = Array.from({ length: 60 }, (_, n) => V4.icmpEcho({ identification: n }))
    const { written } = receivePackets(packets)
    expect(packetsIn(written)).toEqual(packets)
  })

  it('a queue overflow is counted', () => {
    const { b } = enginePair()
    for (let n = 0; n < 70; n++) b.socket.deliver(vxlanFrame(ping), ip(NODE_A.underlay))
    expect(b.receive()).toHaveLength(64)
    expect(b.counters.get('socket.overflowed')).toBe(6)
  })
})
