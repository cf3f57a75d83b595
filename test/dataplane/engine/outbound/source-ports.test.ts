// The source ports of light and bulk flows, and of flows to a silent peer, on an engine in memory with a virtual clock.
import { describe, expect, test } from 'vitest'
import { BULK_PACKETS } from '../../../../dataplane/engine/outbound/source-ports.ts'
import { BULK_MS } from '../../../../dataplane/engine/source-ports/peer-ports.ts'
import { FLAG_ACK, FLAG_PSH, FLAG_SYN, PROBE_PORT } from '../../../../dataplane/wire/tcp.ts'
import { enginePair, entriesFor, NODE_B } from '../../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  icmpEcho,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../../../support/engine/packets.ts'

const PORTS = 16
const MACS = { userspace: 0xfa0000000002, kernel: 0x0a0000000002 }
/** How long Linux keeps the entry of a UDP flow without a reply. */
const CONNTRACK_MS = 30_000

const PING = fromTun(icmpEcho())
const syn = (sourcePort) => fromTun(tcpPacket({ sourcePort, flags: FLAG_SYN }))
const request = (sourcePort) =>
  fromTun(tcpPacket({ sourcePort, flags: FLAG_ACK | FLAG_PSH, payload: countingBytes(1300) }))
const datagram = (sourcePort, bytes = 100) => fromTun(udpPacket({ sourcePort, payload: countingBytes(bytes) }))
const BULK = {
  'super-packets': (sourcePort) => superFromTun(tcpPacket({ sourcePort, payload: countingBytes(2000) }), 1000),
  'segments of a small MTU': (sourcePort) => fromTun(tcpPacket({ sourcePort, payload: countingBytes(536) })),
  'large datagrams': (sourcePort) => datagram(sourcePort, 1200),
}
const flows = (count, packetOf, first = 10_000) => Array.from({ length: count }, (_, flow) => packetOf(first + flow))

function sender(peer = 'userspace') {
  const clock = { nowMs: 1000 }
  const batches = []
  const { a, b } = enginePair({
    settings: { sharesSourcePort: true, adaptiveSourcePorts: true },
    nowMs: () => clock.nowMs,
    wrapSocket: (socket) => ({
      maxSegments: socket.maxSegments,
      senders: PORTS,
      receive: (slots) => socket.receive(slots),
      send: (batch) => batches.push([...batch.sender.subarray(0, batch.count)]),
    }),
  })
  a.learn(...entriesFor({ ...NODE_B, mac: MACS[peer] }, 'vxlan'))
  /** Sends the packets 10 ms after the last ones, and returns their ports. */
  const portsOf = (...packets) => {
    clock.nowMs += 10
    batches.length = 0
    a.sendFromTun(...packets)
    return [...new Set(batches.flat())]
  }
  const respond = () => {
    b.send(tcpPacket({ source: '10.244.2.3', destination: '10.244.1.2', flags: FLAG_SYN | FLAG_ACK }))
    expect(a.receive()).toHaveLength(1)
  }
  return { clock, batches, portsOf, respond }
}

test.for([
  ['userspace', 1],
  ['kernel', PORTS],
])('light flows to a %s peer use %i ports', ([peer, count]) => {
  expect(sender(peer).portsOf(PING, ...flows(100, request), ...flows(100, datagram))).toHaveLength(count)
})

describe.for(Object.keys(MACS))('towards a %s peer', (peer) => {
  test('the probes of doctor use all ports, also while other flows avoid some', () => {
    const { clock, portsOf, respond } = sender(peer)
    portsOf(PING)
    clock.nowMs += 1000
    portsOf(PING)
    respond()
    const probe = (sourcePort) => fromTun(tcpPacket({ sourcePort, destinationPort: PROBE_PORT, flags: FLAG_SYN }))
    expect(portsOf(...flows(200, probe))).toHaveLength(PORTS)
    expect(portsOf(...flows(200, syn))).toHaveLength(1)
  })

  test.for(Object.keys(BULK))('each flow of %s has its own port, and light flows avoid these', (kind) => {
    const { portsOf } = sender(peer)
    for (const count of [8, 40]) {
      const ofBulk = portsOf(...flows(count, BULK[kind]))
      expect(ofBulk).toHaveLength(Math.min(count, PORTS - 1))
      const ofLight = portsOf(PING, ...flows(10, request, 20_000))
      expect(ofLight.filter((port) => ofBulk.includes(port))).toEqual([])
    }
  })

  test.for([
    ['many', Array(3 * BULK_PACKETS).fill(datagram(1))],
    ['large', [datagram(1), datagram(1, 1200), datagram(1)]],
  ])('a flow whose datagrams become %s keeps its port, and the light flows leave', ([, packets]) => {
    const { portsOf } = sender(peer)
    portsOf(PING)
    const ofFlood = portsOf(...packets)
    expect(ofFlood).toHaveLength(1)
    expect(portsOf(PING, ...flows(50, request))).not.toContain(ofFlood[0])
    expect(portsOf(datagram(1))).toEqual(ofFlood)
  })

  test('no new flow uses a port on which pings had no response', () => {
    const { clock, portsOf, respond } = sender(peer)
    const unanswered = new Set()
    for (let second = 0; second < 3; second++) {
      unanswered.add(portsOf(PING)[0])
      clock.nowMs += 1000
    }
    expect(unanswered.size).toBe(3)
    const used = portsOf(...Array(2 * BULK_PACKETS).fill(datagram(1)))
    respond()
    used.push(...portsOf(PING, ...flows(50, syn), ...flows(50, BULK['super-packets'])))
    expect(used.filter((port) => unanswered.has(port))).toEqual([])
  })

  test.for([3, 20, 100, 600])('a ping finds a port without a stale NAT entry after an outage of %i s', (seconds) => {
    const { clock, portsOf } = sender(peer)
    const staleUntilMs = Array(PORTS).fill(0)
    const repairedMs = clock.nowMs + seconds * 1000
    for (; clock.nowMs < repairedMs + CONNTRACK_MS; clock.nowMs += 200) {
      const [port] = portsOf(PING)
      if (clock.nowMs > Math.max(repairedMs, staleUntilMs[port])) break
      staleUntilMs[port] = clock.nowMs + CONNTRACK_MS
    }
    expect(clock.nowMs - repairedMs).toBeLessThan(CONNTRACK_MS)
  })

  test('a peer that responds keeps its port, and so does one that only receives datagrams', () => {
    const { clock, portsOf, respond } = sender(peer)
    const first = portsOf(PING, datagram(1))
    respond()
    for (let second = 0; second < 5; second++) {
      clock.nowMs += 1000
      portsOf(datagram(1))
    }
    expect(portsOf(PING, datagram(1))).toEqual(first)
  })
})

test('a connection keeps its own port for its tail, and returns to the shared one after a second', () => {
  const { clock, portsOf } = sender()
  const shared = portsOf(request(1))
  const own = portsOf(BULK['super-packets'](1))
  expect(portsOf(request(1))).toEqual(own)
  clock.nowMs += BULK_MS
  expect(portsOf(request(1))).toEqual(shared)
})

test('the earlier packets of a flow are sent before it changes its port', () => {
  const { batches, portsOf } = sender()
  const [shared, own] = portsOf(request(1), BULK['segments of a small MTU'](1))
  expect(batches).toEqual([[shared], [own]])
})

test('streams of UDP that begin together with a small datagram each get their own port', () => {
  const { portsOf } = sender()
  expect(portsOf(...flows(4, datagram), ...flows(4, BULK['large datagrams']))).toHaveLength(4)
})

test('pings to a pod that is gone, whose host reports that every 3 s, leave ports for bulk', () => {
  const { clock, portsOf, respond } = sender()
  for (let second = 1; second <= 30; second++) {
    portsOf(PING)
    clock.nowMs += 1000
    if (second % 3 === 0) respond()
  }
  expect(portsOf(PING, ...flows(8, BULK['super-packets']))).toHaveLength(9)
})
