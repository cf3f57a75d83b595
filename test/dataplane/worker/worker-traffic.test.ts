// Traffic with each peer: counted by the engine, once per message or GRO batch, and kept from table to table.
import { expect, test } from 'vitest'
import { encodeForwardingTable } from '../../../dataplane/forwarding/forwarding-table.ts'
import type { ForwardingEntry } from '../../../dataplane/forwarding/remote-vtep.ts'
import { WorkerTraffic } from '../../../dataplane/worker/worker-traffic.ts'
import { enginePair, entriesFor, entryFor, type MemoryNode, NODE_B } from '../../support/engine/engine-pair.ts'
import { countingBytes, fromTun, ip, superFromTun, tcpPacket, udpPacket } from '../../support/engine/packets.ts'

const PEER = ip(NODE_B.underlay)
const OTHER = { ...NODE_B, underlay: '192.0.2.9', subnet: '10.244.9.0', mac: 0x0a0000000009 }

function pairWithTraffic() {
  let nowMs = 1000
  const pair = enginePair({ nowMs: () => nowMs })
  const traffic = new WorkerTraffic()
  let generation = 100
  const learn = (node: MemoryNode, ...entries: ForwardingEntry[]) => {
    const table = encodeForwardingTable(entries, ++generation)
    node.engine.replaceTable(table, traffic.open(table).activity)
    return generation
  }
  learn(pair.a, ...entriesFor(NODE_B), entryFor(OTHER))
  const advance = (ms: number) => {
    nowMs += ms
  }
  return { ...pair, traffic, learn, advance }
}

const toPeer = (bytes = 100) => fromTun(udpPacket({ payload: countingBytes(bytes) }))
const fromPeer = (source = '10.244.2.3') =>
  fromTun(udpPacket({ source, destination: '10.244.1.2', payload: countingBytes(100) }))

test('a peer without traffic has zero counts and times', () => {
  const { traffic } = pairWithTraffic()
  const nothing = {
    sentPackets: 0,
    sentBytes: 0,
    lastSentMs: 0,
    receivedPackets: 0,
    receivedBytes: 0,
    lastReceivedMs: 0,
  }
  expect(traffic.traffic()).toEqual(new Map([PEER, ip(OTHER.underlay)].map((address) => [address, nothing])))
})

test('what is sent is counted for its peer alone, packets and inner bytes, with the time', () => {
  const { a, traffic, advance } = pairWithTraffic()
  advance(500)
  a.sendFromTun(toPeer(), toPeer(), toPeer())
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 3, sentBytes: 3 * 128, lastSentMs: 1500 })
  expect(traffic.traffic().get(ip(OTHER.underlay))).toMatchObject({ sentPackets: 0, lastSentMs: 0 })
})

test('packets count as batched only if they share a send', () => {
  const { a, traffic } = pairWithTraffic()
  a.sendFromTun(toPeer())
  expect(traffic.traffic().get(PEER)).not.toHaveProperty('batchedBytes')
  a.sendFromTun(toPeer(), toPeer(), toPeer())
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 4, batchedBytes: 3 * 128 })
})

test('a super-packet counts as the packets that it stands for', () => {
  const { a, traffic } = pairWithTraffic()
  a.sendFromTun(superFromTun(tcpPacket({ checksum: 'partial', payload: countingBytes(10 * 1000) }), 1000))
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 10, sentBytes: 10 * 1040 })
})

test('received packets count once they passed the source check, each packet also when the kernel merged them', () => {
  const { a, b, traffic, advance } = pairWithTraffic()
  b.sendFromTun(fromPeer(), fromPeer(), fromPeer())
  advance(250)
  a.receive()
  expect(traffic.traffic().get(PEER)).toMatchObject({
    receivedPackets: 3,
    receivedBytes: 3 * 128,
    lastReceivedMs: 1250,
    sentPackets: 0,
  })
})

test('a packet with a foreign source does not count for its sender', () => {
  const { a, b, traffic } = pairWithTraffic()
  b.sendFromTun(fromPeer('10.244.77.3'))
  a.receive()
  expect(traffic.traffic().get(PEER)).toMatchObject({ receivedPackets: 0, lastReceivedMs: 0 })
})

test('a new table keeps the counts of the peers that stay, and drops those of the others', () => {
  const { a, traffic, learn } = pairWithTraffic()
  a.sendFromTun(toPeer(), toPeer())
  const generation = learn(a, ...entriesFor(NODE_B))
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 2 })
  traffic.settle(generation)
  a.sendFromTun(toPeer())
  expect([...traffic.traffic().keys()]).toEqual([PEER])
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 3, lastSentMs: 1000 })
})

test('what an engine counts by the old table until it switches to the new one is not lost', () => {
  const { a, traffic } = pairWithTraffic()
  const table = encodeForwardingTable(entriesFor(NODE_B), 200)
  const memory = traffic.open(table).activity
  a.sendFromTun(toPeer())
  a.engine.replaceTable(table, memory)
  traffic.settle(200)
  a.sendFromTun(toPeer())
  expect(traffic.traffic().get(PEER)).toMatchObject({ sentPackets: 2 })
})

test('messages are counted by their size', () => {
  const { a } = pairWithTraffic()
  a.sendFromTun(toPeer(), toPeer(), toPeer(), toPeer(), toPeer())
  a.sendFromTun(toPeer())
  const counters = a.counters.snapshot()
  expect(counters).toMatchObject({
    'outbound.messages.up-to-1': 1,
    'outbound.messages.up-to-2': 0,
    'outbound.messages.up-to-4': 0,
    'outbound.messages.up-to-8': 1,
    'outbound.messages.packets': 6,
  })
})
