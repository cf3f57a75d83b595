// The filters that spread packets of IP in IP over sockets, run by our own interpreter of BPF.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { shareOfFlows } from '../../../../dataplane/io/linux/ipip-filter.ts'
import { bpfMatcher } from '../../../../dataplane/wire/bpf.ts'
import * as ipv4 from '../../../../dataplane/wire/ipv4.ts'
import { countingBytes, ipv4Packet, tcpPacket, udpPacket, viewOf } from '../../../support/engine/packets.ts'

/** Returns a function that lists the sockets which accept an inner packet. */
function socketsOf(count: number) {
  const filters = Array.from({ length: count }, (_, index) => bpfMatcher(shareOfFlows(index, count)))
  return (inner: Uint8Array, options = new Uint8Array(0)) => {
    const outer = ipv4Packet(ipv4.PROTOCOL_IPIP, inner, { options })
    return filters.flatMap((matches, index) => (matches(viewOf(outer), 0, outer.length, outer.length) ? [index] : []))
  }
}

test.each([1, 2, 3, 16])('exactly one of %d sockets accepts any bytes', (count) => {
  const sockets = socketsOf(count)
  const packets = fc.oneof(
    fc.uint8Array({ maxLength: 60 }),
    fc.nat(65535).map((sourcePort) => udpPacket({ sourcePort })),
  )
  fc.assert(fc.property(packets, (inner) => sockets(inner).length === 1))
})

test.each([
  ['TCP', tcpPacket],
  ['UDP', udpPacket],
])('flows of %s between two pods are spread evenly, although Linux takes even source ports', (_, packet) => {
  const sockets = socketsOf(4)
  const chosen = Array.from({ length: 400 }, (_, flow) => sockets(packet({ sourcePort: 32768 + 2 * flow }))[0])
  for (const index of [0, 1, 2, 3]) expect(chosen.filter((one) => one === index).length).toBeGreaterThan(80)
})

test('a flow keeps its socket whatever its sizes and the outer options are, and so do the fragments of a packet', () => {
  const sockets = socketsOf(16)
  const large = tcpPacket({ payload: countingBytes(1000), ttl: 5, identification: 9 })
  expect(sockets(large, Uint8Array.of(1, 1, 1, 1))).toEqual(sockets(tcpPacket()))
  const fragments = [ipv4.MORE_FRAGMENTS, ipv4.MORE_FRAGMENTS | 100, 200].map((fragmentWord, index) =>
    ipv4Packet(ipv4.PROTOCOL_UDP, countingBytes(64, 50 * index), { fragmentWord }),
  )
  expect(new Set(fragments.flatMap((fragment) => sockets(fragment))).size).toBe(1)
})
