// An engine with a device for tunnel GSO, against its twin without one: the peer gets the same packets in the same order, and
// the counters agree, whether the device takes a super-packet, refuses it, or is disabled.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { TunnelSuperPacket } from '../../../../dataplane/driver/tunnel-gso.ts'
import * as tcp from '../../../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import {
  enginePair,
  entryFor,
  type MemoryNode,
  NODE_B,
  PORT,
  recordSteps,
} from '../../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  IPV6,
  ip,
  sameBytes,
  superFromTun,
  type TcpOptions,
  tcpPacket,
  udpPacket,
} from '../../../support/engine/packets.ts'
import { packetsOf, resplit } from '../../../support/engine/resplit.ts'
import { rounds } from '../../../support/seed.ts'

/** The device segments as the reference does; `arrived` returns its packets and those of the socket in their order. */
function pairWithDevice() {
  const packets: Uint8Array[] = []
  const taken: TunnelSuperPacket[] = []
  const receive = () => packets.push(...b.receive().flatMap(resplit))
  const device = {
    isEnabled: true,
    isForKernelPeers: false,
    refuses: false,
    send(whole: TunnelSuperPacket): boolean {
      if (device.refuses) return false
      receive()
      const { at, length, ipOffset, tcpOffset, gsoType, gsoSize } = whole
      const checksum = { checksumStart: tcpOffset - ipOffset, checksumOffset: tcp.CHECKSUM_OFFSET }
      const vnet = { flags: virtioNet.FLAG_NEEDS_CSUM, gsoType, gsoSize, ...checksum }
      packets.push(...packetsOf(fromTun(memory.bytes.slice(at + ipOffset, at + length), vnet)))
      taken.push({ ...whole })
      return true
    },
  }
  const unbatched = new Set<number>()
  const additions = { tunnelGso: device, isUnbatched: (peer: number) => unbatched.has(peer) }
  const { a, b, memory } = enginePair({ wrapSocket: (socket) => Object.assign(socket, additions) })
  const arrived = () => {
    receive()
    return packets.splice(0)
  }
  return { a, device, taken, arrived, unbatched }
}

const superPacket = (bytes: number, gsoSize: number, options: TcpOptions = {}) =>
  superFromTun(tcpPacket({ payload: countingBytes(bytes), checksum: 'partial', ...options }), gsoSize)

const totalsOf = ({ counters }: MemoryNode) =>
  Object.entries(counters.snapshot()).filter(([name]) => /^outbound\.(packets|bytes|dropped|super-packets$)/.test(name))

test('packets, their order and their counts are those of an engine without the device', () => {
  const ours = pairWithDevice()
  const twin = enginePair()
  const read = fc.record({
    bytes: fc.integer({ min: 1, max: 9000 }),
    gsoSize: fc.integer({ min: 40, max: 1500 }),
    isSingle: fc.boolean(),
  })
  const state = fc.record({ isEnabled: fc.boolean(), refuses: fc.boolean() })
  const property = fc.property(fc.array(read), fc.constantFrom({}, IPV6), state, (shapes, flow, device) => {
    Object.assign(ours.device, device)
    const reads = shapes.map(({ bytes, gsoSize, isSingle }, index) => {
      const options = { ...flow, sequence: index << 16 }
      return isSingle ? fromTun(tcpPacket(options)) : superPacket(bytes, gsoSize, options)
    })
    for (const { a } of [ours, twin]) a.sendFromTun(...reads)
    expect(sameBytes(ours.arrived(), twin.b.receive().flatMap(resplit))).toBe(true)
    expect(totalsOf(ours.a)).toEqual(totalsOf(twin.a))
  })
  fc.assert(property, { numRuns: rounds(200) })
  expect(ours.taken.length).toBeGreaterThan(0)
  expect(ours.a.counters.get('outbound.super-packets.tunnel-gso')).toBe(ours.taken.length)
  expect(ours.a.counters.get('outbound.super-packets.refused')).toBeGreaterThan(0)
})

test('the largest super-packet that fits a datagram leaves whole, with its ECN and without its DSCP', () => {
  const { a, taken } = pairWithDevice()
  a.sendFromTun(superPacket(65_445, 1400, { tos: 0xb9 }))
  expect(taken).toMatchObject([{ length: 65_507, segments: 47, peer: ip(NODE_B.underlay) | 0, port: PORT, tos: 1 }])
})

test.each([
  ['is too long for one datagram', superPacket(65_446, 1400), 47],
  ['has one segment', superPacket(1000, 1400), 1],
  ['has more than 128 segments', superPacket(1290, 10), 129],
  ['the underlay must fragment', superPacket(4000, 2000, { fragmentWord: 0 }), 2],
  ['is UDP', superFromTun(udpPacket({ payload: countingBytes(3000), checksum: 'partial' }), 1000), 3],
  [
    'has no partial checksum',
    fromTun(tcpPacket({ payload: countingBytes(3000) }), { gsoType: virtioNet.GSO_TCPV4, gsoSize: 1000 }),
    3,
  ],
])('the engine segments a super-packet that %s', (_, read, segments) => {
  const { a, taken } = pairWithDevice()
  a.sendFromTun(read)
  expect(taken).toEqual([])
  expect(a.counters.get('outbound.packets.passed')).toBe(segments)
})

test('a disabled device gets nothing', () => {
  const { a, device, taken } = pairWithDevice()
  device.isEnabled = false
  a.sendFromTun(superPacket(3000, 1000))
  expect(taken).toEqual([])
})

test('a device for kernel peers gets nothing for a userspace peer', () => {
  const { a, device, taken } = pairWithDevice()
  device.isForKernelPeers = true
  a.sendFromTun(superPacket(3000, 1000))
  expect(taken).toHaveLength(1)
  a.learn(entryFor({ ...NODE_B, mac: 0xfa00_0000_0002 }))
  a.sendFromTun(superPacket(3000, 1000))
  expect([taken.length, a.counters.get('outbound.packets.passed')]).toEqual([1, 6])
})

test('the device gets nothing for a peer whose path loses batches', () => {
  const { a, taken, unbatched } = pairWithDevice()
  unbatched.add(ip(NODE_B.underlay) | 0)
  a.sendFromTun(superPacket(3000, 1000))
  expect(taken).toEqual([])
  expect(a.counters.get('outbound.packets.passed')).toBe(3)
})

test('a trace shows every segment', () => {
  const { a } = pairWithDevice()
  const steps = recordSteps(a)
  a.sendFromTun(superPacket(3000, 1000))
  expect(steps.filter(({ kind }) => kind === 'segment')).toHaveLength(3)
})
