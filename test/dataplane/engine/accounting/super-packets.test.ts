// A super-packet counts as the packets that it stands for, wherever it ends.
import { describe, expect, test } from 'vitest'
import { receiveDatagrams } from '../../../support/engine/arrival.ts'
import { enginePair, recordSteps, UNKNOWN_SOURCE } from '../../../support/engine/engine-pair.ts'
import { IPV6, superFromTun, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'
import { vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const large = { payload: new Uint8Array(9500), checksum: 'partial' } as const

describe.each([
  ['TCP', tcpPacket(large)],
  ['UDP', udpPacket(large)],
  ['TCPv6', tcpPacket({ ...IPV6, ...large })],
  ['UDPv6', udpPacket({ ...IPV6, ...large })],
])('a %s super-packet of ten segments', (_, packet) => {
  test('counts the same packets and bytes without a route as with one', () => {
    const { a } = enginePair()
    a.sendFromTun(superFromTun(packet, 1000))
    a.learn()
    const steps = recordSteps(a)
    a.sendFromTun(superFromTun(packet, 1000))
    const bytes = a.counters.get('outbound.bytes.passed')
    expect(a.counters.dropped('outbound', 'no-route')).toEqual({ packets: 10, bytes })
    expect(steps.find(({ kind }) => kind === 'drop')).toMatchObject({ packets: 10 })
  })

  test.each([
    ['inbound.packets.passed', {}, {}],
    ['inbound.dropped.vni-unknown', { vni: 7 }, {}],
    ['inbound.dropped.unknown-peer', {}, { from: UNKNOWN_SOURCE }],
  ])('from a kernel VTEP counts ten times as %s', (counter, header, sender) => {
    const { b } = receiveDatagrams([vxlanFrame(packet, header)], { segmentSize: 1000, ...sender })
    expect(b.counters.snapshot()[counter]).toBe(10)
  })
})

test('each segment from a source outside the subnet is counted', () => {
  const { a } = enginePair()
  a.sendFromTun(superFromTun(tcpPacket({ ...large, source: '172.16.0.1' }), 1000))
  expect(a.counters.get('outbound.foreign-source')).toBe(10)
})
