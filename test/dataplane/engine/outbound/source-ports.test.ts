// The source ports of flows, on an engine in memory with a virtual clock.
import { describe, expect, test } from 'vitest'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { SourcePorts } from '../../../../dataplane/engine/outbound/source-ports.ts'
import { FLAG_ACK, FLAG_FIN, FLAG_PSH, FLAG_SYN, PROBE_PORT } from '../../../../dataplane/wire/tcp.ts'
import { HEADER_LEN } from '../../../../dataplane/wire/virtio-net.ts'
import { enginePair, entriesFor, NODE_B } from '../../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  icmpEcho,
  superFromTun,
  tcpPacket,
  udpPacket,
  viewOf,
} from '../../../support/engine/packets.ts'

const PORTS = 128
const MACS = { userspace: 0xfa0000000002, kernel: 0x0a0000000002 }
const RTO_MS = 200
/** The numbers of every connection wrap soon. */
const FIRST_SEQUENCE = 2 ** 32 - 150

const PING = fromTun(icmpEcho())
const datagram = (sourcePort, bytes = 100) => fromTun(udpPacket({ sourcePort, payload: countingBytes(bytes) }))
const flows = (count, flowOf, first = 10_000) => Array.from({ length: count }, (_, flow) => flowOf(first + flow))

/** Each function returns the next packet of one connection. */
function connection(sourcePort, firstSequence = FIRST_SEQUENCE) {
  const next = { sequence: firstSequence, acknowledgment: FIRST_SEQUENCE }
  const segment = (flags, bytes = 0) => {
    const packet = tcpPacket({ ...next, sourcePort, flags, payload: countingBytes(bytes) })
    next.sequence = (next.sequence + (flags === FLAG_SYN ? 1 : bytes)) >>> 0
    return packet
  }
  return {
    syn: () => fromTun(segment(FLAG_SYN)),
    request: () => fromTun(segment(FLAG_ACK | FLAG_PSH, 100)),
    superPacket: () => superFromTun(segment(FLAG_ACK | FLAG_PSH, 2000), 1000),
    fullSegment: () => fromTun(segment(FLAG_ACK, 536)),
    fin: () => fromTun(segment(FLAG_ACK | FLAG_FIN)),
    keystroke: () => fromTun(segment(FLAG_ACK | FLAG_PSH, 1)),
    keepalive: (bytes) =>
      fromTun(
        tcpPacket({ ...next, sequence: next.sequence - 1, sourcePort, flags: FLAG_ACK, payload: countingBytes(bytes) }),
      ),
    sameAck: () => fromTun(segment(FLAG_ACK)),
    dsack: (bytes = 100) => {
      const timestamps = [1, 1, 8, 10, ...Array(8).fill(5)]
      const tcpOptions = Uint8Array.of(...timestamps, 1, 1, 5, 10, 255, 255, 255, 255, 0, 0, 0, bytes - 1)
      return fromTun(tcpPacket({ ...next, sourcePort, flags: FLAG_ACK, tcpOptions }))
    },
    ack: () => {
      next.acknowledgment = (next.acknowledgment + 100) >>> 0
      return fromTun(segment(FLAG_ACK))
    },
  }
}

function sender(peer = 'userspace', senders = PORTS) {
  const clock = { nowMs: 1000 }
  const batches = []
  const { a } = enginePair({
    settings: { sharesSourcePort: true, adaptiveSourcePorts: true },
    nowMs: () => clock.nowMs,
    wrapSocket: (socket) => ({
      maxSegments: socket.maxSegments,
      senders,
      receive: (slots) => socket.receive(slots),
      send: (batch) => batches.push([...batch.sender.subarray(0, batch.count)]),
    }),
  })
  a.learn(...entriesFor({ ...NODE_B, mac: MACS[peer] }, 'vxlan'))
  /** Sends the packets after a pause, and returns their ports. */
  const portsAfter = (pauseMs, ...packets) => {
    clock.nowMs += pauseMs
    batches.length = 0
    a.sendFromTun(...packets)
    return [...new Set(batches.flat())]
  }
  const portsOf = (...packets) => portsAfter(1, ...packets)
  const open = (sourcePort) => {
    const opened = connection(sourcePort)
    portsOf(opened.syn())
    return opened
  }
  return { batches, portsOf, portsAfter, open }
}

test.for([
  ['userspace', 1],
  ['kernel', 50],
])('the requests of 50 connections to a %s peer use %i ports', ([peer, count]) => {
  const { portsOf, open } = sender(peer)
  expect(portsOf(...flows(50, open).map(({ request }) => request()))).toHaveLength(count)
})

describe.for(Object.keys(MACS))('towards a %s peer', (peer) => {
  test.for(['superPacket', 'fullSegment'])('a transfer gets its own port with its first %s, and keeps it', (kind) => {
    const { portsOf, portsAfter, open } = sender(peer)
    const transfers = flows(40, open)
    const own = portsOf(...transfers.map((transfer) => transfer[kind]()))
    expect(own).toHaveLength(40)
    expect(own).not.toContain(portsOf(connection(1).syn())[0])
    for (const next of [kind, 'request', 'ack', 'fin']) {
      expect(portsAfter(60_000, ...transfers.map((transfer) => transfer[next]()))).toEqual(own)
    }
  })

  test.for(['request', 'keystroke', 'superPacket', 'dsack', 'fin'])(
    'each timeout of a %s leads to another port',
    (kind) => {
      const { portsOf, portsAfter, open } = sender(peer)
      const packet = open(1)[kind]()
      const tried = portsOf(packet)
      expect(portsOf(packet), 'a fast retransmit or a duplicate ACK').toEqual(tried)
      for (let timeout = 0; timeout < 10; timeout++) tried.push(...portsAfter(RTO_MS, packet))
      expect(new Set(tried).size).toBe(11)
    },
  )

  test.for(['syn', 'request', 'superPacket'])('keepalives and their ACKs keep the port of the last %s', (kind) => {
    const { portsOf, portsAfter, open } = sender(peer)
    const idle = kind === 'syn' ? connection(1) : open(1)
    const port = portsOf(idle[kind]())
    for (const packet of [idle.keepalive(0), idle.keepalive(1), idle.sameAck(), idle.dsack(1)]) {
      expect(portsAfter(15_000, packet)).toEqual(port)
    }
  })

  test('a timeout is recognised after segments with the same headers', () => {
    const { portsOf, portsAfter, open } = sender(peer)
    const segments = flows(5, open(1).fullSegment)
    const own = portsOf(...segments)
    expect(portsAfter(RTO_MS, segments[3])).not.toEqual(own)
  })

  test('a repeated SYN leads new connections to another port, and moves no other flow', () => {
    const { portsOf, portsAfter, open } = sender(peer)
    const [light, bulk] = flows(2, open)
    const portsOfOthers = () => portsOf(PING, datagram(1), light.request(), bulk.superPacket())
    const before = portsOfOthers()
    const syn = connection(1).syn()
    const failed = portsOf(syn)
    const next = portsAfter(1000, syn)
    expect(next).not.toEqual(failed)
    expect(portsOf(connection(2).syn())).toEqual(next)
    expect(portsOfOthers()).toEqual(before)
  })

  test('an outage uses up one port for each round of timeouts, however many connections wait', () => {
    const { portsAfter } = sender(peer)
    const syns = flows(1000, (port) => connection(port).syn())
    const rounds = flows(3, () => portsAfter(1000, ...syns))
    expect(rounds.map(({ length }) => length)).toEqual([1, 1, 1])
    expect(new Set(rounds.flat()).size).toBe(3)
  })

  test('TCP, pings and UDP have no port in common, and the probes of doctor use all ports', () => {
    const { portsOf, open } = sender(peer)
    const ofTcp = portsOf(connection(1).syn(), ...flows(100, open).map(({ superPacket }) => superPacket()))
    const all = [...ofTcp, ...portsOf(PING), ...portsOf(...flows(500, datagram))]
    expect(new Set(all).size).toBe(all.length)
    const probe = (sourcePort) => fromTun(tcpPacket({ sourcePort, destinationPort: PROBE_PORT, flags: FLAG_SYN }))
    expect(portsOf(...flows(1000, probe))).toHaveLength(PORTS)
  })

  test('a flow of UDP keeps its port, whatever its sizes and pauses', () => {
    const { portsOf, portsAfter } = sender(peer)
    const port = portsOf(datagram(1))
    expect(portsOf(...Array(100).fill(datagram(1)), datagram(1, 1200))).toEqual(port)
    expect(portsAfter(60_000, datagram(1))).toEqual(port)
  })
})

test('a ping keeps its port, and the next run of ping gets another', () => {
  const { portsOf } = sender()
  const runOfPing = (identifier) =>
    flows(10, (sequence) => {
      const packet = icmpEcho()
      viewOf(packet).setUint16(24, identifier)
      viewOf(packet).setUint16(26, sequence)
      return portsOf(fromTun(packet))[0]
    })
  expect(new Set(runOfPing(1)).size).toBe(1)
  expect(runOfPing(2)).not.toEqual(runOfPing(1))
})

test('the earlier packets of a connection are sent before it changes its port', () => {
  const { batches, portsOf, open } = sender()
  const { request, fullSegment } = open(1)
  const [common, own] = portsOf(request(), fullSegment())
  expect(batches).toEqual([[common], [own]])
})

test('a new connection with the ports of an earlier one begins on the common port', () => {
  const { portsOf, open } = sender()
  portsOf(open(1).superPacket())
  expect(portsOf(connection(1, 123_456).syn(), connection(2).syn())).toHaveLength(1)
})

test('a transfer keeps its port while more connections pass than the table holds', () => {
  const { portsOf, open } = sender()
  const { superPacket } = open(1)
  const own = portsOf(superPacket())
  for (let first = 1000; first < 11_000; first += 100) {
    portsOf(...flows(100, (port) => connection(port).syn(), first))
    expect(portsOf(superPacket())).toEqual(own)
  }
})

test.for([1, 2, 3, 4, 16, 256])('a pool of %i ports is not exceeded', (count) => {
  const { portsOf, open } = sender('kernel', count)
  const used = portsOf(PING, ...flows(900, datagram), ...flows(20, open).map(({ superPacket }) => superPacket()))
  expect(Math.max(...used)).toBe(count - 1)
})

test.for([2, 3, 8])('%i workers give their transfers different ports, and use all 64 of TCP', (workers) => {
  const portsOf = (worker) => {
    const packet = new InnerPacket()
    const bytes = new Uint8Array(2000)
    const ports = new SourcePorts(viewOf(bytes), PORTS, { nowMs: 1 }, worker, workers)
    const choose = (read, hash) => {
      bytes.set(read)
      packet.read(viewOf(bytes), HEADER_LEN, read.length - HEADER_LEN)
      return ports.choose(packet, hash, false)
    }
    const used = flows(64, (port) => {
      const { syn, fullSegment } = connection(port)
      return [choose(syn(), 8 * port), choose(fullSegment(), 8 * port)]
    })
    return [...new Set(used.flat())]
  }
  const all = Array.from({ length: workers }, (_, worker) => portsOf(worker)).flat()
  expect(all.toSorted((one, other) => one - other)).toEqual([...Array(64).keys()])
})
