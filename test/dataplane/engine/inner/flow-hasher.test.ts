// The source port of each frame: one port for a flow, whatever its packets look like.
import { describe, expect, it } from 'vitest'
import { choiceOf } from '../../../../dataplane/encap/flow-hash.ts'
import { FlowHasher } from '../../../../dataplane/engine/inner/flow-hasher.ts'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { enginePair, entriesFor, NODE_B, type NodeOptions, packetsIn } from '../../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  IPV6,
  icmpEcho,
  ipv4Packet,
  ipv6Packet,
  superFromTun,
  tcpPacket,
  udpPacket,
  viewOf,
} from '../../../support/engine/packets.ts'

const POOL = 16
const MORE_FRAGMENTS = 0x2000
const UDP = 17
const IPV6_FRAGMENT = 44

function senderFor(bytes: Uint8Array, senders = POOL): number {
  const packet = new InnerPacket()
  expect(packet.read(viewOf(bytes), 0, bytes.length)).toBeNull()
  return choiceOf(new FlowHasher(viewOf(bytes)).hashOf(packet), senders)
}

/** Node A with a pool of source ports, and the port index and the number of frames of each message that it sends. */
function sending(options: NodeOptions = {}) {
  const sent: { readonly sender: number; readonly packets: number }[] = []
  const pair = enginePair({
    ...options,
    wrapSocket: (socket) => ({
      maxSegments: socket.maxSegments,
      senders: POOL,
      receive: (slots) => socket.receive(slots),
      send: (batch) => {
        for (let n = 0; n < batch.count; n++) sent.push({ sender: batch.sender[n]!, packets: batch.packets[n]! })
        socket.send(batch)
      },
    }),
  })
  return { ...pair, sent }
}

describe('the source port of a flow', () => {
  it('is one for its small, large and empty packets', () => {
    const senders = [0, 1, 1400].map((size) => senderFor(udpPacket({ payload: countingBytes(size) })))
    expect(new Set(senders).size).toBe(1)
  })

  it.for([4, 6])('is that of its fragments too, also where those of 30 flows alternate: IPv%i', (version) => {
    const { a, sent } = sending()
    const sendersOf = (packets) => {
      for (const packet of packets) a.send(packet)
      return sent.splice(0).map(({ sender }) => sender)
    }
    const fragment = (identification, isFirst, payload) => {
      if (version === 4) return ipv4Packet(UDP, payload, { identification, fragmentWord: isFirst ? MORE_FRAGMENTS : 1 })
      return ipv6Packet(IPV6_FRAGMENT, Uint8Array.of(UDP, 0, 0, isFirst ? 1 : 8, 0, 0, 0, identification, ...payload))
    }
    const whole = Array.from({ length: 30 }, (_, n) => udpPacket({ ...(version === 6 && IPV6), sourcePort: 7000 + n }))
    const senders = sendersOf(whole)
    expect(new Set(senders).size).toBeGreaterThan(POOL / 2)
    expect(sendersOf(whole.map((packet, n) => fragment(n, true, packet.slice(-8))))).toEqual(senders)
    expect(sendersOf(whole.map((_, n) => fragment(n, false, countingBytes(8))))).toEqual(senders)
  })

  it('depends on the ports of whole packets', () => {
    const senders = Array.from({ length: 200 }, (_, n) => senderFor(udpPacket({ sourcePort: 10_000 + n })))
    expect(new Set(senders).size).toBe(POOL)
  })

  it('depends on the hosts alone where the protocol has no ports', () => {
    const senders = Array.from({ length: 30 }, (_, n) => senderFor(icmpEcho({ payload: countingBytes(n, n) })))
    expect(new Set(senders).size).toBe(1)
  })

  it('is that of a packet too short for its ports, and no byte beyond the packet is read', () => {
    expect(senderFor(ipv4Packet(UDP, Uint8Array.of(1, 2, 3)))).toBe(senderFor(ipv4Packet(UDP, Uint8Array.of(9, 9, 9))))
  })

  it('is the only one when the socket has no more', () => {
    expect(senderFor(udpPacket(), 1)).toBe(0)
  })
})

describe('messages', () => {
  it('of a super-packet leave from the same port as the small packets of its flow', () => {
    const { a, sent } = sending()
    a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(60_000), checksum: 'partial' }), 500))
    a.send(tcpPacket({ payload: countingBytes(10) }))
    expect(sent.length).toBeGreaterThan(2)
    expect(new Set(sent.map(({ sender }) => sender)).size).toBe(1)
  })

  it('hold frames of one port, in order, and never frames of two', () => {
    const { a, b, sent } = sending()
    const flows = Array.from({ length: 40 }, (_, n) => udpPacket({ sourcePort: 7000 + n, payload: countingBytes(64) }))
    a.send(...flows)
    const bySender = [...new Set(flows.map((packet) => senderFor(packet)))].map((sender) =>
      flows.filter((packet) => senderFor(packet) === sender),
    )
    expect(sent.map(({ packets }) => packets)).toEqual(bySender.map((packets) => packets.length))
    expect(sent.map(({ sender }) => sender)).toEqual(bySender.map(([packet]) => senderFor(packet!)))
    expect(packetsIn(b.receive())).toEqual(bySender.flat())
  })

  it.for([
    ['a userspace peer', 1, 'vxlan', 0xfa0000000002, true],
    ['a peer of plain UDP', 1, 'udp', 0, true],
    ['a kernel peer', POOL, 'vxlan', 0x0a0000000002, true],
    ['a userspace peer, where the operator wants ports,', POOL, 'vxlan', 0xfa0000000002, false],
  ] as const)('to %s leave from %i ports', ([, ports, encapsulation, mac, sharesSourcePort]) => {
    const { a, sent } = sending({ encapsulation, settings: { sharesSourcePort } })
    a.learn(...entriesFor({ ...NODE_B, mac }, encapsulation))
    a.send(...Array.from({ length: 200 }, (_, n) => udpPacket({ sourcePort: 10_000 + n })))
    expect(new Set(sent.map(({ sender }) => sender)).size).toBe(ports)
  })

  it('of a flow are filled as with one port', () => {
    const { a, sent } = sending()
    a.sendFromTun(...Array.from({ length: 20 }, () => fromTun(udpPacket({ payload: countingBytes(64) }))))
    expect(sent.map(({ packets }) => packets)).toEqual([20])
  })
})
