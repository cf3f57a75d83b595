// The turns of a worker over an engine with queues and sockets in memory: what leaves in which turn, without a clock.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { EIO } from '../../../dataplane/driver/errno.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { Card } from '../../../dataplane/engine/card/card.ts'
import { ENGINE_MEMORY_BYTES } from '../../../dataplane/engine/engine.ts'
import { ScheduledReceiver } from '../../../dataplane/engine/inbound/scheduled-receiver.ts'
import { TunReader } from '../../../dataplane/engine/outbound/tun-reader.ts'
import { OutboundWait } from '../../../dataplane/engine/outbound/wait.ts'
import { Backlog, TARGET_MS } from '../../../dataplane/engine/scheduler/backlog.ts'
import { QUANTUM_BYTES } from '../../../dataplane/engine/scheduler/budget.ts'
import { ReadyQueues } from '../../../dataplane/engine/scheduler/ready-queues.ts'
import { TrafficMeter } from '../../../dataplane/engine/scheduler/traffic-meter.ts'
import { MemoryUnderlay } from '../../../dataplane/io/memory/memory-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { FLAG_ACK, FLAG_PSH } from '../../../dataplane/wire/tcp.ts'
import { Turns } from '../../../dataplane/worker/turns.ts'
import { entryFor, MemoryNode, NODE_A, NODE_B, PORT } from '../../support/engine/engine-pair.ts'
import { countingBytes, fromTun, ip, superFromTun, tcpPacket, udpPacket, viewOf } from '../../support/engine/packets.ts'
import { rounds } from '../../support/seed.ts'

const QUEUES = 2
const MSS = 1398
/** A full super-packet, which does not fit into one send. */
const FULL = 46 * MSS
const HEADER_BYTES = 40
const TUNNEL_BYTES = 22
const DOWNLOAD = 1000
const REQUEST = 2000
/** The one flow of UDP. */
const FLOOD = 3000
const ECT0 = 2
const PATHS = {
  outbound: { source: '10.244.1.2', destination: '10.244.2.3' },
  inbound: { source: '10.244.2.3', destination: '10.244.1.2' },
}
/** Every flow sends these bytes, of which 251 make a period. */
const STREAM = Buffer.alloc(FULL + 65_536, countingBytes(251))
const payloadAt = (sequence, bytes) => STREAM.subarray(sequence % 251, (sequence % 251) + bytes)
const floodOn = (path) => superFromTun(udpPacket({ ...path, sourcePort: FLOOD, payload: payloadAt(0, 45 * MSS) }), MSS)
const FLOODS = { outbound: floodOn(PATHS.outbound), inbound: floodOn(PATHS.inbound) }

const memory = new PacketMemory(2 * ENGINE_MEMORY_BYTES + 48 * 2 ** 20)
const download = (superPackets) => Array(superPackets).fill([DOWNLOAD, FULL])

/** Node A and its peer, with TCP flows in one direction. Each packet that arrives is checked for its order and bytes. */
function worker(direction, mebibytes = 6, { signals = false } = {}) {
  memory.reset()
  const underlay = new MemoryUnderlay(memory)
  const queues = Array.from({ length: QUEUES }, () => [])
  const addressOf = (socket) => `192.0.2.${10 + socket}`
  const sockets = queues.map((_, socket) =>
    underlay.open({ address: ip(addressOf(socket)), port: PORT, queueLength: 128 }),
  )
  const state = { queue: 0, errno: 0, failures: [] }
  const ready = () => new ReadyQueues(QUEUES, (queue) => Object.assign(state, { queue }))
  const meter = new TrafficMeter(memory.view)
  const backlog = () => new Backlog(memory, mebibytes * 2 ** 20, meter)
  const read = (at) => {
    if (state.errno !== 0) return -state.errno
    const packet = queues[state.queue].shift() ?? new Uint8Array()
    memory.bytes.set(packet, at)
    return packet.length
  }
  const receive = (slots) => (state.errno === 0 ? sockets[state.queue].receive(slots) : -state.errno)
  const write = (iovecs, count) => node.device.write(iovecs, count)
  const device = new TunReader(memory, { read, write }, ready(), new Counters())
  const wait = new OutboundWait(memory, new Card(backlog(), undefined, meter), new Counters())
  const receiver = new ScheduledReceiver(memory, { receive }, ready(), backlog(), TUNNEL_BYTES)
  const node = new MemoryNode(underlay, NODE_A, {
    meter,
    backlogs: signals ? { outbound: wait.backlog, inbound: receiver.backlog } : undefined,
    wait,
    wrapDevice: () => device,
    wrapSocket: (own) => ({
      maxSegments: own.maxSegments,
      receive: (slots) => receiver.receive(slots),
      send: (batch) => own.send(batch),
    }),
  })
  const peer = new MemoryNode(underlay, NODE_B, { queueLength: 128 })
  node.learn(entryFor(NODE_B))
  const onFailed = (errno) => state.failures.push(errno)
  const turns = new Turns({
    engine: node.engine,
    meter,
    device,
    receiver,
    wait,
    onDeviceFailed: onFailed,
    onSocketFailed: onFailed,
  })

  /** Bytes of each flow, by its port. */
  const sent = {}
  const arrived = {}
  /** The port of each loss. */
  const gaps = []
  const nextPacket = ([sourcePort, bytes, tos = 0]) => {
    if (sourcePort === FLOOD) return FLOODS[direction]
    const sequence = sent[sourcePort] ?? 0
    sent[sourcePort] = sequence + bytes
    const packet = tcpPacket({ ...PATHS[direction], sourcePort, sequence, tos, payload: payloadAt(sequence, bytes) })
    return bytes > MSS ? superFromTun(packet, MSS) : fromTun(packet)
  }
  const collect = () => {
    peer.learn(entryFor(NODE_A))
    for (const { packet } of [...peer.receive(), ...node.takeWritten()]) {
      const port = viewOf(packet).getUint16(20)
      const sequence = viewOf(packet).getUint32(24)
      const payload = packet.subarray(HEADER_BYTES)
      if (port === FLOOD) continue
      if (signals && sequence > (arrived[port] ?? 0)) gaps.push(port)
      else expect(sequence).toBe(arrived[port] ?? 0)
      expect(payloadAt(sequence, payload.length).equals(payload)).toBe(true)
      arrived[port] = sequence + payload.length
    }
  }
  /** Puts packets, each a port and a size, into one of the kernel's queues. */
  const queue = (packets, index = 0) => {
    if (direction === 'outbound') return queues[index].push(...packets.map(nextPacket))
    peer.learn(entryFor({ ...NODE_A, underlay: addressOf(index) }))
    peer.sendFromTun(...packets.map(nextPacket))
  }
  const turn = () => {
    device.queues.setAll(true)
    receiver.queues.setAll(true)
    turns[direction]()
    collect()
  }
  const isKernelEmpty = () => queues.every(({ length }) => length === 0) && sockets.every(({ waiting }) => !waiting)
  const untilAsleep = () => {
    while (turns.hasBacklog || !isKernelEmpty()) turn()
  }
  return { node, peer, gaps, turns, state, sent, arrived, queue, turn, collect, isKernelEmpty, untilAsleep }
}

describe.for(['outbound', 'inbound'])('%s', (direction) => {
  /** A worker whose backlog holds most of a download. */
  function downloading() {
    const running = worker(direction)
    running.queue(download(50))
    while (!running.isKernelEmpty()) running.turn()
    expect(running.turns.hasBacklog).toBe(true)
    return running
  }

  test.for([1, MSS, FULL])('a packet of %i bytes overtakes a download, even in the same GRO batch', (bytes) => {
    const { queue, turn, arrived } = downloading()
    const before = arrived[DOWNLOAD]
    queue([...download(1), [REQUEST, bytes], ...download(1)])
    turn()
    expect(arrived[REQUEST]).toBe(bytes)
    expect(arrived[DOWNLOAD] - before).toBeLessThan(QUANTUM_BYTES + 2 * FULL)
  })

  test('short transfers never enter the backlog', () => {
    const { queue, turn, turns, sent, arrived } = worker(direction)
    for (let flow = 0; flow < 10; flow++) queue(Array(2).fill([REQUEST + flow, 50_000]))
    turn()
    expect(turns.hasBacklog).toBe(false)
    expect(arrived).toEqual(sent)
  })

  test('the backlog gets as much of a turn as the flows that overtake it', () => {
    const { queue, turn, arrived } = downloading()
    const before = arrived[DOWNLOAD]
    const flows = Array.from({ length: 8 }, (_, flow) => REQUEST + flow)
    queue(flows.map((flow) => [flow, FULL]))
    while (flows.some((flow) => arrived[flow] !== FULL)) turn()
    expect(arrived[DOWNLOAD] - before).toBeGreaterThanOrEqual(7 * FULL)
  })

  test('a full backlog leaves packets in the kernel, and loses none', () => {
    const { queue, turn, isKernelEmpty, untilAsleep, sent, arrived } = worker(direction, 0.5)
    queue(download(20))
    turn()
    expect(isKernelEmpty()).toBe(false)
    untilAsleep()
    expect(arrived).toEqual(sent)
  })

  test.for([
    ['a drop', 0],
    ['a mark', ECT0],
  ])('a download that crowds the backlog gets %s, but not at its tail, and short transfers get none', ([, tos]) => {
    const { node, gaps, queue, untilAsleep, sent, arrived } = worker(direction, 2, { signals: true })
    queue(Array(30).fill([DOWNLOAD, FULL, tos]))
    for (let flow = 0; flow < 10; flow++) queue(Array(2).fill([REQUEST + flow, 50_000, tos]))
    untilAsleep()
    expect(gaps).toEqual(tos === 0 ? [DOWNLOAD] : [])
    expect(node.counters.get(`${direction}.congestion-marks`)).toBe(tos === 0 ? 0 : 1)
    expect(arrived).toEqual(sent)
  })

  test('a download that leaves room in the backlog loses nothing', () => {
    const { gaps, queue, untilAsleep } = worker(direction, 4, { signals: true })
    queue(download(25))
    untilAsleep()
    expect(gaps).toEqual([])
  })

  test('a burst of UDP waits in the kernel, and a flood is dropped so that requests do not', () => {
    const { node, turns, queue, turn, untilAsleep, isKernelEmpty } = worker(direction, 2, { signals: true })
    const dropped = () => node.counters.dropped(direction, 'backlog-full').packets
    const flood = (count) => queue(Array(count).fill([FLOOD]))
    flood(60)
    untilAsleep()
    expect(dropped()).toBe(0)
    flood(60)
    for (let elapsedMs = 0; elapsedMs < TARGET_MS + 50; elapsedMs++) {
      turns.meter.nowMs += 1
      flood(elapsedMs < TARGET_MS ? 3 : 4)
      turn()
    }
    expect(dropped()).toBeGreaterThan(0)
    expect(isKernelEmpty()).toBe(true)
  })

  test('draining moves all that was read, and leaves the rest to a successor', () => {
    const { queue, turns, collect, sent, arrived } = downloading()
    queue([[REQUEST, 1]])
    turns.drain()
    collect()
    expect(arrived).toEqual({ [DOWNLOAD]: sent[DOWNLOAD] })
  })

  test('a failed descriptor is reported, and the backlog still leaves', () => {
    const { state, turn, turns, collect, sent, arrived } = downloading()
    state.errno = EIO
    turn()
    turns.drain()
    collect()
    expect(state.failures).toEqual([EIO])
    expect(arrived).toEqual(sent)
  })

  test('a queue that is never empty does not starve another', () => {
    const { queue, turn, arrived } = worker(direction, 0)
    queue(download(40), 1)
    queue([[REQUEST, 1]], 0)
    turn()
    expect(arrived[REQUEST]).toBe(1)
  })

  test('every flow arrives whole and in order, whatever the sizes and the limit', () => {
    const bytes = fc.oneof(fc.constant(FULL), fc.constant(FULL), fc.constantFrom(1, MSS, 3 * MSS), fc.nat(FULL))
    const burst = fc.array(fc.tuple(fc.constantFrom(1, 1, 1, 2, 2, 3, 4), bytes), { minLength: 15, maxLength: 20 })
    fc.assert(
      fc.property(fc.constantFrom(0, 0.4, 1, 4), fc.tuple(burst, burst, burst), (mebibytes, bursts) => {
        const { queue, turn, untilAsleep, sent, arrived } = worker(direction, mebibytes)
        for (const packets of bursts) {
          queue(packets)
          turn()
        }
        untilAsleep()
        expect(arrived).toEqual(sent)
      }),
      { numRuns: rounds(25) },
    )
  })
})

test('emptying the device moves every queue and the backlog', () => {
  const { queue, turns, collect, sent, arrived } = worker('outbound', 0.5)
  queue(download(40), 0)
  queue([[REQUEST, 1]], 1)
  turns.emptyDevice(4096)
  collect()
  expect(arrived).toEqual(sent)
})

test('a download moves one super-packet in a turn while requests come back, but three beside ACKs', () => {
  const { node, peer, turns, queue, turn } = worker('outbound')
  const superPacketsBeside = (bytes) => {
    peer.learn(entryFor({ ...NODE_A, underlay: '192.0.2.10' }))
    peer.send(tcpPacket({ ...PATHS.inbound, flags: FLAG_ACK | FLAG_PSH, payload: payloadAt(0, bytes) }))
    turns.inbound()
    expect(node.takeWritten()).toHaveLength(1)
    const before = node.counters.get('outbound.super-packets')
    turn()
    return node.counters.get('outbound.super-packets') - before
  }
  queue(download(20))
  turn()
  turns.meter.nowMs += 10
  expect(superPacketsBeside(0)).toBe(3)
  expect(superPacketsBeside(100)).toBe(1)
  expect(turns.isInteractive).toBe(true)
  turns.meter.nowMs += 10
  expect(superPacketsBeside(0)).toBe(3)
  expect(turns.isInteractive).toBe(false)
})
