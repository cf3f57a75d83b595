// Behind a routing step of a container's host, the qdisc must count a pod's datagrams as it does for the kernel's VXLAN.
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { enginePair } from '../../../support/engine/engine-pair.ts'
import { countingBytes, fromTun, superFromTun, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'

const DATAGRAMS = Array(10).fill(fromTun(udpPacket({ payload: countingBytes(1000) })))
const SUPER_PACKET = [superFromTun(tcpPacket({ payload: countingBytes(10_000), checksum: 'partial' }), 1000)]

test.for([
  ['datagrams to a peer outside the network leave one by one', '192.0.2.0/31', DATAGRAMS, 10],
  ['datagrams to a peer inside it share a batch', '192.0.2.0/24', DATAGRAMS, 0],
  ['a super-packet stays a batch', '192.0.2.0/31', SUPER_PACKET, 0],
])('%s', ([, network, packets, singles]) => {
  const { a } = enginePair({ settings: { datagramBatchesWithin: parsePrefix(network) } })
  a.sendFromTun(...packets)
  expect(a.counters.get('outbound.packets.passed')).toBe(10)
  expect(a.counters.get('outbound.messages.up-to-1')).toBe(singles)
})
