// What is sent to the underlay: sizes around the MTU, link-local traffic, batches by peer, and failed sends.
import { describe, expect, it } from 'vitest'
import * as errno from '../../../../dataplane/driver/errno.ts'
import type { DropReason } from '../../../../dataplane/drop-reason.ts'
import * as icmpv4 from '../../../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../../../dataplane/wire/icmpv6.ts'
import { entryFor, MTU, NODE_B, PORT, packetsIn } from '../../../support/engine/engine-pair.ts'
import { V4, V6 } from '../../../support/engine/families.ts'
import {
  countingBytes,
  fromTun,
  IPV6,
  type IpOptions,
  icmpEcho,
  ip,
  superFromTun,
  tcpPacket,
  udpPacket,
  viewOf,
} from '../../../support/engine/packets.ts'
import { cross, expectOutboundDrop, tappedPair } from '../../../support/engine/underlay-tap.ts'
import { vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const { sized } = V4

describe('the frame on the wire', () => {
  it('is VXLAN, Ethernet between the VTEPs and the packet, byte for byte', () => {
    for (const [packet, etherType] of [
      [V4.icmpEcho(), 0x0800],
      [V6.icmpEcho(), 0x86dd],
    ] as const) {
      const frames = [vxlanFrame(packet, { etherType })]
      expect(cross(fromTun(packet)).tap.messages).toEqual([
        { address: ip(NODE_B.underlay), port: PORT, tos: 0, segmentSize: 0, frames },
      ])
    }
  })

  it('overwrites the previous content of the headroom', () => {
    const { a, tap } = tappedPair()
    for (let n = 0; n < 3; n++) {
      a.sendFromTun(fromTun(icmpEcho({ payload: new Uint8Array(1000).fill(0xff) }), { flags: 0xfe, gsoSize: 0xffff }))
      expect(tap.takeFrames()).toEqual([vxlanFrame(icmpEcho({ payload: new Uint8Array(1000).fill(0xff) }))])
    }
  })

  it('is for the MAC of the table in force, also when the packet equals the last one', () => {
    const { a, tap } = tappedPair()
    const rebooted = 0x0a0000000099
    a.send(icmpEcho(), icmpEcho())
    a.learn(entryFor({ ...NODE_B, mac: rebooted }))
    a.send(icmpEcho())
    expect(tap.takeFrames()).toEqual([
      vxlanFrame(icmpEcho()),
      vxlanFrame(icmpEcho()),
      vxlanFrame(icmpEcho(), { destinationMac: rebooted }),
    ])
  })

  it('omits what follows the packet in the read', () => {
    const { a, tap } = tappedPair()
    a.send(Uint8Array.from([...icmpEcho(), 1, 2, 3]))
    expect(tap.takePackets()).toEqual([icmpEcho()])
  })
})

describe('sizes', () => {
  it('are compared with another MTU from the next packet on, also one that equals the last', () => {
    const { a, b } = tappedPair()
    const arrivals = [1450, 1350, 1450].map((mtuBytes) => {
      a.engine.setMtu(mtuBytes)
      a.send(sized(1400))
      return [b.receive().length, ...a.takeWritten().map(({ packet }) => icmpv4.getMtu(viewOf(packet), 20))]
    })
    expect(arrivals).toEqual([[1], [0, 1350], [1]])
  })

  it('65,535 bytes without DF are more than UDP carries: counted, not lost silently', () => {
    const { a } = cross(fromTun(sized(65535, { fragmentWord: 0 })))
    expect(a.counters.dropped('outbound', 'tx-too-big')).toEqual({ packets: 1, bytes: 65535 })
  })

  it('beyond the MTU without DF are sent alone, never inside a segmented send', () => {
    const { a, tap } = tappedPair()
    const large = sized(MTU + 1, { fragmentWord: 0 })
    a.sendFromTun(...[large, large, sized(MTU), sized(MTU), large].map((packet) => fromTun(packet)))
    expect(tap.messages.map(({ frames, segmentSize }) => [frames.length, segmentSize])).toEqual([
      [1, 0],
      [1, 0],
      [2, MTU + 22],
      [1, 0],
    ])
  })

  it('of a super-packet whose segments exceed the MTU: without DF each segment is sent alone', () => {
    const { a, tap } = tappedPair()
    const packet = tcpPacket({ payload: countingBytes(4000), checksum: 'partial', fragmentWord: 0 })
    a.sendFromTun(superFromTun(packet, MTU))
    expect(tap.messages.map(({ frames, segmentSize }) => [frames.length, segmentSize])).toEqual([
      [1, 0],
      [1, 0],
      [1, 0],
    ])
  })
})

describe('link-local, multicast and malformed packets of the host', () => {
  const message = (type: number, destination: string, source = 'fe80::1') =>
    V6.icmpMessage(type, { source, destination })
  const ipv4Destinations = ['224.0.0.1', '224.0.0.22', '239.255.255.250', '255.255.255.255', '169.254.7.7', '240.0.0.1']

  it.each<readonly [string, Uint8Array]>([
    ...ipv4Destinations.map((destination) => [destination, udpPacket({ destination })] as const),
    ['a router solicitation', message(icmpv6.TYPE_ROUTER_SOLICITATION, 'ff02::2')],
    ['a router advertisement', message(icmpv6.TYPE_ROUTER_ADVERTISEMENT, 'ff02::1')],
    ['a neighbour solicitation', message(icmpv6.TYPE_NEIGHBOUR_SOLICITATION, 'ff02::1:ff00:3', IPV6.source)],
    ['a neighbour advertisement', message(icmpv6.TYPE_NEIGHBOUR_ADVERTISEMENT, 'fe80::42')],
    ['a listener report', message(icmpv6.TYPE_LISTENER_REPORT_V2, 'ff02::16', '::')],
    ['the last multicast address', V6.udpPacket({ destination: 'ffff:ffff::ffff' })],
    ['the last link-local address', V6.udpPacket({ destination: 'febf:ffff::1' })],
    ['mDNS', V6.udpPacket({ destination: 'ff02::fb' })],
  ])('are dropped without an ICMP answer: %s', (_, packet) => {
    const { a, answers } = expectOutboundDrop(fromTun(packet), 'link-local-or-multicast')
    expect(answers).toEqual([])
    expect(a.counters.get('icmp.suppressed')).toBe(0)
  })

  it.each(['fec0::1', 'fe7f::1', 'feff:ffff::1'])('do not include those to the neighbouring %s', (destination) => {
    expectOutboundDrop(fromTun(V6.udpPacket({ destination })), 'no-route')
  })

  it.each<[DropReason, Uint8Array]>([
    ['truncated', new Uint8Array(48).fill(0x60)],
    ['not-ip', new Uint8Array(40)],
    ['not-ip', new Uint8Array(40).fill(0x50)],
    ['truncated', new Uint8Array(0)],
    ['truncated', udpPacket().slice(0, 19)],
    ['truncated', udpPacket().slice(0, 27)],
    ['bad-header-length', Uint8Array.from([0x44, ...udpPacket().slice(1)])],
    ['bad-header-length', Uint8Array.from([0x4f, ...udpPacket().slice(1)])],
  ])('that are not IP packets are dropped as %s', (reason, bytes) => {
    expect(expectOutboundDrop(fromTun(bytes), reason).answers).toEqual([])
  })
})

describe('a send', () => {
  const NODE_C = { underlay: '192.0.2.3', subnet: '10.244.3.0', mac: 0x0a0000000003 }
  const to = (third: number, n: number, options: IpOptions = {}) =>
    fromTun(udpPacket({ destination: `10.244.${third}.3`, payload: countingBytes(100, n), ...options }))

  it('has frames for one peer only, also when frames for another come in between', () => {
    const { a, tap } = tappedPair()
    a.learn(entryFor(NODE_B), entryFor(NODE_C))
    a.sendFromTun(to(2, 0), to(2, 1), to(3, 2), to(2, 3), to(2, 4))
    expect(tap.messages.map(({ address, frames }) => [address, frames.length])).toEqual([
      [ip(NODE_B.underlay), 4],
      [ip(NODE_C.underlay), 1],
    ])
    expect(tap.sends).toBe(1)
  })

  it('has IPv4 and IPv6 packets of one size, each with its own EtherType', () => {
    const { a, b, tap } = tappedPair()
    const given = [udpPacket({ payload: countingBytes(40) }), udpPacket({ ...IPV6, payload: countingBytes(20) })]
    a.send(...given)
    expect(tap.messages.map(({ frames }) => frames)).toEqual([given.map((packet) => vxlanFrame(packet))])
    expect(packetsIn(b.receive())).toEqual(given)
  })

  it('has frames of one congestion mark only', () => {
    const { a, tap } = tappedPair()
    a.sendFromTun(to(2, 0), to(2, 1, { tos: 2 }), to(2, 2, { tos: 2 }), to(2, 3))
    expect(tap.messages.map(({ tos, frames }) => [tos, frames.length])).toEqual([
      [0, 1],
      [2, 2],
      [0, 1],
    ])
  })

  it('may end with a shorter frame, and has no longer one', () => {
    const { a, tap } = tappedPair()
    a.sendFromTun(...[500, 500, 300, 300, 301, 300].map((bytes) => fromTun(sized(bytes))))
    expect(tap.messages.map(({ frames }) => frames.map((frame) => frame.length - 22))).toEqual([
      [500, 500, 300],
      [300],
      [301, 300],
    ])
  })

  it('that is refused costs no packet of another send, and its reason is counted', () => {
    const { a, tap } = tappedPair()
    a.learn(entryFor(NODE_B), entryFor(NODE_C))
    tap.refuse = ({ address }) => (address === ip(NODE_C.underlay) ? errno.ENETUNREACH : 0)
    a.sendFromTun(to(2, 0), to(3, 1), to(3, 2), to(2, 3))
    expect(a.counters.get('outbound.packets.passed')).toBe(2)
    expect(a.counters.dropped('outbound', 'tx-unreachable')).toEqual({ packets: 2, bytes: 256 })
  })

  it('that is refused is no drop if it has only probes', () => {
    const payload = new Uint8Array(56)
    viewOf(payload).setInt32(16, icmpv4.PROBE_PATTERN)
    const probe = fromTun(icmpEcho({ payload }))
    const { a, tap } = tappedPair()
    tap.refuse = () => errno.ENETUNREACH
    a.sendFromTun(probe, probe)
    expect(a.counters.get('outbound.probes')).toBe(2)
    expect(a.counters.dropped('outbound', 'tx-unreachable').packets).toBe(0)
    a.sendFromTun(probe, fromTun(icmpEcho()))
    expect(a.counters.dropped('outbound', 'tx-unreachable').packets).toBe(2)
  })

  it.each<[string, number, DropReason]>([
    ['EAGAIN', errno.EAGAIN, 'tx-queue-full'],
    ['ENOBUFS', errno.ENOBUFS, 'tx-nobufs'],
    ['EMSGSIZE', errno.EMSGSIZE, 'tx-too-big'],
    ['EPERM', errno.EPERM, 'tx-unreachable'],
    ['EACCES', errno.EACCES, 'tx-unreachable'],
    ['ENETDOWN', errno.ENETDOWN, 'tx-unreachable'],
    ['ENETUNREACH', errno.ENETUNREACH, 'tx-unreachable'],
    ['EHOSTUNREACH', errno.EHOSTUNREACH, 'tx-unreachable'],
    ['ECONNREFUSED', errno.ECONNREFUSED, 'tx-unreachable'],
    ['EINVAL', errno.EINVAL, 'tx-error'],
    ['EIO', errno.EIO, 'tx-error'],
  ])('that fails with %s is counted, and the next one is sent', (_, number, reason) => {
    const { a, tap } = tappedPair()
    tap.refuse = () => number
    a.sendFromTun(superFromTun(udpPacket({ payload: countingBytes(300), checksum: 'partial' }), 100))
    expect(a.counters.dropped('outbound', reason)).toEqual({ packets: 3, bytes: 3 * 128 })
    tap.refuse = () => 0
    a.sendFromTun(to(2, 0))
    expect(a.counters.get('outbound.packets.passed')).toBe(1)
  })
})

describe('the source address', () => {
  it('is not checked outbound, but counted when it is foreign', () => {
    const { written, a } = cross(fromTun(udpPacket({ source: '172.16.0.1' })))
    expect(written).toEqual([]) // Node B drops it: the source is outside A's lease.
    expect(a.counters.get('outbound.foreign-source')).toBe(1)
    expect(a.counters.get('outbound.packets.passed')).toBe(1)
  })
})

describe('one run', () => {
  const turn = (segmentBytes: number) => {
    const { a } = tappedPair()
    for (let n = 0; n < 20; n++) {
      const packet = tcpPacket({ payload: countingBytes(60_000), checksum: 'partial' })
      a.device.queue(superFromTun(packet, segmentBytes))
    }
    return a.engine.outbound()
  }

  it('handles every waiting super-packet of usual segment size', () => {
    expect(turn(1400)).toBe(20)
  })

  it('ends early when they are split into very many segments, so that the other direction gets its turn', () => {
    expect(turn(10)).toBe(1)
  })
})
