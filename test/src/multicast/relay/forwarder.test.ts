// What the relay sends to peers and writes to bridges, with a socket and TAPs in memory.
import { expect, test } from 'vitest'
import type { ReceiveSlots } from '../../../../dataplane/driver/receive-slots.ts'
import type { SendBatch } from '../../../../dataplane/driver/send-batch.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { formatIpv4, parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { sourceRangeOf } from '../../../../src/multicast/relay/filter.ts'
import { FORWARDER_MEMORY_BYTES, Forwarder } from '../../../../src/multicast/relay/forwarder.ts'
import { GroupTable } from '../../../../src/multicast/relay/group-table.ts'
import { groupPacket } from '../../../support/multicast/group-packet.ts'

const address = (text: string) => parseIpv4(text)! | 0
const GROUP = address('239.255.0.1')
const PEERS = Array.from({ length: 100 }, (_, index) => `172.30.${index + 2}.0`)

/** A node with 172.30.1.0/24, on which a pod listens. `listening` of its peers do too. */
function relayWith(listening: number) {
  const memory = new PacketMemory(FORWARDER_MEMORY_BYTES)
  const sentTo: string[] = []
  const arrivals: { from: string; port: number; bytes: number[] }[] = []
  const socket = {
    maxSegments: 1,
    send(batch: SendBatch) {
      for (let index = 0; index < batch.count; index++) sentTo.push(formatIpv4(batch.peer[index]!))
    },
    receive(slots: ReceiveSlots) {
      const { from, port, bytes } = arrivals.pop()!
      memory.bytes.set(bytes, slots.at(0))
      slots.length[0] = bytes.length
      slots.peer[0] = address(from)
      slots.port[0] = port
      return 1
    },
  }
  const frames: number[][] = []
  const written: number[][] = []
  const device = {
    read(at: number) {
      const frame = frames.pop() ?? []
      memory.bytes.set(frame, at)
      return frame.length
    },
    write(iovecs: number) {
      const part = (index: number) => [
        ...memory.bytes.slice(memory.iovecAt(iovecs, index)).slice(0, memory.iovecLength(iovecs, index)),
      ]
      return written.push([...part(0), ...part(1)])
    },
  }
  const groups = new GroupTable()
  groups.join(GROUP, 0)
  const announcement = { groups: [GROUP], wantsResponse: false, isStopping: false }
  for (const peer of PEERS.slice(0, listening)) groups.hear(address(peer), announcement, 0)
  const forwarder = new Forwarder(memory, socket, groups, { onIgmp() {}, onAnnouncement() {} })
  const port = { device, sources: sourceRangeOf(parsePrefix('172.30.1.0/24')!) }
  forwarder.ports = [port]
  forwarder.peers = new Map(PEERS.map((peer) => [address(peer), sourceRangeOf(parsePrefix(`${peer}/24`)!)]))
  forwarder.hostAddresses = new Set([address('172.30.1.1')])
  return {
    fromPod(mac: number[], packet: Uint8Array) {
      frames.push([1, 0, 0x5e, 0x7f, 0, 1, ...mac, 8, 0, ...packet])
      forwarder.readPort(port)
      return sentTo
    },
    fromPeer(from: string, sourcePort: number, bytes: number[]) {
      arrivals.push({ from, port: sourcePort, bytes })
      forwarder.readSocket()
      return written
    },
  }
}

const POD_MAC = [2, 0, 0, 0, 0, 2]

test.for([0, 1, 99])('a packet goes once to each of the %d peers that listen', (listening) => {
  const sentTo = relayWith(listening).fromPod(POD_MAC, groupPacket({ source: '172.30.1.2' }))
  expect(sentTo).toEqual(PEERS.slice(0, listening))
})

test.for([
  ['of the host', POD_MAC, '172.30.1.1'],
  ['of another node', POD_MAC, '172.30.2.2'],
  ['that a relay has delivered', [6, 0x6d, 172, 30, 1, 2], '172.30.1.2'],
] as const)('a packet %s is not sent', ([, mac, source]) => {
  expect(relayWith(1).fromPod([...mac], groupPacket({ source }))).toEqual([])
})

test('the packet of a peer is delivered unchanged, from a marked MAC to that of its group', () => {
  const packet = [...groupPacket({ source: '172.30.2.7' })]
  const frame = [1, 0, 0x5e, 0x7f, 0, 1, 6, 0x6d, 172, 30, 2, 7, 8, 0, ...packet]
  expect(relayWith(0).fromPeer('172.30.2.0', 8473, [1, 1, 0, 0, ...packet])).toEqual([frame])
})

test.for([
  ['from a pod', '172.30.2.7', 8473, 1, {}],
  ['from another port', '172.30.2.0', 8474, 1, {}],
  ['from a node that is no peer', '172.30.200.0', 8473, 1, { source: '172.30.200.7' }],
  ['with a source of another peer', '172.30.3.0', 8473, 1, {}],
  ['of another version', '172.30.2.0', 8473, 2, {}],
  ['with IGMP', '172.30.2.0', 8473, 1, { protocol: 2 }],
  ['to the group of all hosts', '172.30.2.0', 8473, 1, { group: '224.0.0.1' }],
  ['to a group without a listener here', '172.30.2.0', 8473, 1, { group: '224.0.0.106' }],
] as const)('a datagram %s is not delivered', ([, from, port, version, fields]) => {
  const bytes = [version, 1, 0, 0, ...groupPacket({ source: '172.30.2.7', ...fields })]
  expect(relayWith(0).fromPeer(from, port, bytes)).toEqual([])
})
