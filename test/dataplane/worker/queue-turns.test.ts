// The turns of a worker over an engine with queues and sockets in memory: what leaves in which turn, without a clock.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { EIO } from '../../../dataplane/driver/errno.ts'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import { STANDING_MS } from '../../../dataplane/engine/congestion/codel.ts'
import { ENGINE_MEMORY_BYTES } from '../../../dataplane/engine/engine.ts'
import { MemoryUnderlay } from '../../../dataplane/io/memory/memory-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { FLOW_QUANTA, QueueTurns } from '../../../dataplane/worker/queue-turns.ts'
import { ScheduledDevice } from '../../../dataplane/worker/scheduled-device.ts'
import { BRIEF_MS, MOST_REQUESTS, TRANSFER_GAP_MS } from '../../../dataplane/worker/traffic.ts'
import { entryFor, MemoryNode, NODE_A, NODE_B, PORT, type Written } from '../../support/engine/engine-pair.ts'
import { countingBytes, fromTun, ip, superFromTun, tcpPacket, viewOf } from '../../support/engine/packets.ts'

const QUEUES = 4
const SOCKET_DATAGRAMS = 32
const MSS = 1398
/** A full super-packet, which does not fit into one send. */
const SEGMENTS = 46
const HEADER_BYTES = 40
const BULK_PORT = 1000
const LIGHT_PORT = 2000
const REQUEST_PORT = 3000
const OUTBOUND = { source: '10.244.1.2', destination: '10.244.2.3' }
const INBOUND = { source: '10.244.2.3', destination: '10.244.1.2' }

/** A read of the TUN with the bytes of a TCP flow from `sequence` on. */
function data(sourcePort: number, sequence: number, bytes: number, path = OUTBOUND): Uint8Array {
  const packet = tcpPacket({ ...path, sourcePort, sequence, payload: countingBytes(bytes) })
  return bytes > MSS ? superFromTun(packet, MSS) : fromTun(packet)
}

const backlog = (port: number, packets: number, path = OUTBOUND) =>
  Array.from({ length: packets }, (_, index) => data(port, index * SEGMENTS * MSS, SEGMENTS * MSS, path))

const flowsOf = (written: readonly Written[]) =>
  written.map(({ packet }) => ({
    port: viewOf(packet).getUint16(20),
    sequence: viewOf(packet).getUint32(24),
    bytes: packet.length - HEADER_BYTES,
  }))

const bytesOf = (port: number, written: readonly Written[]) =>
  flowsOf(written).reduce((sum, one) => sum + (one.port === port ? one.bytes : 0), 0)

/** Node A with flow queues, and its peer. */
function worker() {
  const memory = new PacketMemory(2 * ENGINE_MEMORY_BYTES + 24 * 1024 * 1024)
  const underlay = new MemoryUnderlay(memory)
  const queues = Array.from({ length: QUEUES }, (): Uint8Array[] => [])
  const addressOf = (socket: number) => `192.0.2.${10 + socket}`
  const sockets = queues.map((_, socket) =>
    underlay.open({ address: ip(addressOf(socket)), port: PORT, queueLength: SOCKET_DATAGRAMS }),
  )
  const state = { nowMs: 0, queue: 0, socket: 0, reads: 0, sends: 0, readErrno: 0, failures: [] as number[] }
  let device!: ScheduledDevice
  const node = new MemoryNode(underlay, NODE_A, {
    wrapDevice: (tun) => {
      const read = (at: number) => {
        state.reads += 1
        if (state.readErrno !== 0) return -state.readErrno
        const packet = queues[state.queue]!.shift() ?? new Uint8Array()
        memory.bytes.set(packet, at)
        return packet.length
      }
      const readFrom = (queue: number) => {
        state.queue = queue
      }
      const queued = { device: { read, write: tun.write.bind(tun) }, readFrom }
      device = new ScheduledDevice(queued, QUEUES, FLOW_QUANTA.deviceBytes)
      return device
    },
    wrapSocket: (own): UnderlaySocket => ({
      maxSegments: own.maxSegments,
      receive: (slots) => sockets[state.socket]!.receive(slots),
      send: (batch) => {
        state.sends += 1
        own.send(batch)
      },
    }),
  })
  const peer = new MemoryNode(underlay, NODE_B)
  node.learn(entryFor(NODE_B))
  peer.learn(entryFor(NODE_A))
  const turns = new QueueTurns({
    engine: node.engine,
    device,
    deviceQueues: QUEUES,
    sockets: QUEUES,
    quanta: FLOW_QUANTA,
    receiveFrom: (socket) => {
      state.socket = socket
    },
    onDeviceFailed: (errno) => void state.failures.push(errno),
    onSocketFailed: () => expect.unreachable(),
  })
  return {
    queues,
    state,
    turns,
    counters: node.counters,
    /** Returns whether the worker would sleep now. */
    isIdle: () =>
      !node.engine.isHolding && queues.every(({ length }) => length === 0) && sockets.every(({ waiting }) => !waiting),
    /** The peer sends, and the datagrams wait in that socket. */
    arrive: (socket: number, ...packets: Uint8Array[]) => {
      peer.learn(entryFor({ ...NODE_A, underlay: addressOf(socket) }))
      peer.sendFromTun(...packets)
      peer.learn(entryFor(NODE_A))
    },
    /** A wait and a turn. Returns what has reached the pods of the peer, and those of the node. */
    turn: () => {
      for (const [queue, { length }] of queues.entries()) if (length > 0) turns.wake(queue)
      for (const [socket, { waiting }] of sockets.entries()) if (waiting > 0) turns.wake(QUEUES + socket)
      turns.take(state.nowMs)
      return { sent: peer.receive(), delivered: node.takeWritten() }
    },
    atPeer: () => peer.receive(),
  }
}

/** A worker that has just forwarded a request beside a transfer, and so takes short turns. */
function workerAfterRequest() {
  const running = worker()
  running.queues[0]!.push(...backlog(BULK_PORT, 1))
  running.turn()
  running.turn()
  running.queues[2]!.push(data(REQUEST_PORT, 0, 1))
  running.turn()
  return running
}

describe('the quantum', () => {
  function transfer() {
    const running = worker()
    const bulk = running.queues[0]!
    bulk.push(...backlog(BULK_PORT, 100))
    for (let warm = 0; warm < 2; warm++) running.turn()
    const readsOfTurn = () => {
      const before = bulk.length
      running.turn()
      return before - bulk.length
    }
    return { ...running, readsOfTurn }
  }

  test('is twelve super-packets, and one from a request on', () => {
    const { queues, turns, readsOfTurn } = transfer()
    expect([readsOfTurn(), readsOfTurn(), turns.traffic.isShort]).toEqual([12, 12, false])
    queues[2]!.push(data(REQUEST_PORT, 0, 1))
    expect([readsOfTurn(), turns.traffic.hasPassedTransfer]).toEqual([1, true])
    expect([readsOfTurn(), turns.traffic.hasPassedTransfer, turns.traffic.isShort]).toEqual([1, false, true])
  })

  test('is long again soon after a single request', () => {
    const { queues, state, turns, readsOfTurn } = transfer()
    queues[2]!.push(data(REQUEST_PORT, 0, 1))
    for (; state.nowMs < BRIEF_MS; state.nowMs += 5) expect(readsOfTurn()).toBe(1)
    readsOfTurn()
    expect([readsOfTurn(), turns.traffic.isShort]).toEqual([12, false])
  })

  test('is long again when the transfer has ended, also after another request', () => {
    const { queues, state, turns, turn } = workerAfterRequest()
    expect(turns.traffic.isShort).toBe(true)
    state.nowMs += TRANSFER_GAP_MS
    queues[2]!.push(data(REQUEST_PORT, 1, 1))
    expect([turn().sent.length, turns.traffic.isShort]).toEqual([1, false])
  })

  test.for([
    ['an ACK', [data(LIGHT_PORT, 0, 0)]],
    ['the tail of the transfer', [data(BULK_PORT, 0, 1)]],
    ['a flood', Array.from({ length: MOST_REQUESTS + 1 }, (_, index) => data(LIGHT_PORT, index, 1))],
  ] as const)('stays long after %s', ([, packets]) => {
    const { queues, turns, readsOfTurn } = transfer()
    queues[1]!.push(...packets)
    expect([readsOfTurn(), readsOfTurn(), turns.traffic.isShort]).toEqual([12, 12, false])
  })
})

test('a burst has ended when its queue is empty, and a single packet is no burst', () => {
  const { queues, turns, turn } = worker()
  const endsAfter = (packets: Uint8Array[]) => {
    queues[0]!.push(...packets)
    turn()
    return turns.traffic.hasEndedBurst
  }
  expect([endsAfter([data(LIGHT_PORT, 0, 1)]), endsAfter(backlog(BULK_PORT, 13)), endsAfter([])]).toEqual([
    false,
    false,
    true,
  ])
})

describe('beside full bulk queues in both directions', () => {
  function busy(turnsBefore: number) {
    const running = workerAfterRequest()
    running.queues[0]!.push(...backlog(BULK_PORT, 30))
    running.queues[1]!.push(...backlog(BULK_PORT + 1, 30))
    running.arrive(0, ...backlog(BULK_PORT, 15, INBOUND))
    for (let turn = 0; turn < turnsBefore; turn++) running.turn()
    return running
  }

  test('a turn moves one quantum, and the queues alternate', () => {
    const { queues, turn } = busy(3)
    const served = Array.from({ length: 8 }, () => {
      const before = queues.map(({ length }) => length)
      const segments = bytesOf(BULK_PORT, turn().delivered) / MSS
      const reads = before.map((length, queue) => length - queues[queue]!.length)
      expect(segments).toBeLessThan(2 * SEGMENTS)
      return `${reads[0]} ${reads[1]} ${segments > 0 ? 1 : 0}`
    })
    expect(served.slice(4)).toEqual(served.slice(0, 4))
    expect(served.slice(4).sort()).toEqual(['0 0 1', '0 0 1', '0 1 0', '1 0 0'])
  })

  test.for([2, 3, 4, 5, 6])('a packet of a new flow leaves in the next turn, before its quantum: turn %i', (before) => {
    const { queues, turn } = busy(before)
    queues[3]!.push(data(LIGHT_PORT, 0, 1))
    const flows = flowsOf(turn().sent)
    const place = flows.findIndex(({ port }) => port === LIGHT_PORT)
    expect(place).toBeGreaterThanOrEqual(0)
    expect(flows.slice(0, place).reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(SEGMENTS * MSS)
    expect(queues[0]!.length).toBeGreaterThan(20)
  })

  test.for([2, 3, 4, 5, 6])('a datagram of a new flow is the first write of the next turn: turn %i', (before) => {
    const { arrive, turn } = busy(before)
    arrive(2, data(LIGHT_PORT, 0, 1, INBOUND))
    expect(flowsOf(turn().delivered)[0]).toEqual({ port: LIGHT_PORT, sequence: 0, bytes: 1 })
  })
})

describe.for(['outbound', 'inbound'] as const)('%s', (direction) => {
  /** Returns the drops of a worker whose `filled` queues get so many bursts, and which takes a turn in every `turnMs`. */
  function countDrops(filled: readonly number[], bursts: number, turnMs: number, hasRequests = true): number {
    const { queues, state, counters, arrive, turn, isIdle } = worker()
    for (let burst = 0; burst < bursts; burst++) {
      for (const queue of filled) {
        if (direction === 'outbound') queues[queue]!.push(...backlog(BULK_PORT + queue, 30))
        else arrive(queue, ...backlog(BULK_PORT + queue, 29, INBOUND))
      }
      for (; !isIdle(); state.nowMs += turnMs) {
        if (hasRequests) queues[2]!.push(data(REQUEST_PORT, 0, 1))
        turn()
      }
      turn()
    }
    return counters.dropped(direction, 'standing-queue').packets
  }

  test('queues that stay filled beside requests lose packets', () => {
    expect(countDrops([0, 1], 1, STANDING_MS)).toBeGreaterThan(0)
  })

  test('queues that run empty again and again lose none', () => {
    expect(countDrops([0, 1], 4, STANDING_MS / 128)).toBe(0)
  })

  test('transfers without requests lose none', () => {
    expect(countDrops([0, 1], 1, STANDING_MS, false)).toBe(0)
  })
})

test('the packets of all light queues leave with one call', () => {
  const { queues, state, turn } = worker()
  for (const [index, queue] of queues.entries()) queue.push(data(LIGHT_PORT + index, 0, 1))
  expect([turn().sent.length, state.sends]).toEqual([QUEUES, 1])
})

test('a single packet leaves without a read that finds its queue empty; a queue that wakes up again is emptied', () => {
  const { queues, state, turn } = worker()
  queues[1]!.push(...[0, 10, 20].map((sequence) => data(LIGHT_PORT, sequence, 1)))
  expect([turn().sent.length, state.reads]).toEqual([1, 1])
  expect([turn().sent.length, state.reads]).toEqual([2, 4])
})

test('every flow keeps its order, and nothing is left when the worker sleeps', () => {
  const sizes = fc.constantFrom(1, 700, MSS, 5 * MSS, SEGMENTS * MSS)
  const arrivals = fc.array(fc.array(fc.tuple(fc.nat(2 * QUEUES - 1), sizes), { maxLength: 6 }), { maxLength: 12 })
  fc.assert(
    fc.property(arrivals, (perTurn) => {
      const { queues, turn, isIdle } = worker()
      const queued = Array.from({ length: 2 * QUEUES }, () => 0)
      const arrived = queued.slice()
      const take = () => {
        for (const { port, sequence, bytes } of flowsOf(turn().sent)) {
          expect(sequence).toBe(arrived[port - BULK_PORT])
          arrived[port - BULK_PORT]! += bytes
        }
      }
      for (const packets of perTurn) {
        for (const [flow, bytes] of packets) {
          queues[flow % QUEUES]!.push(data(BULK_PORT + flow, queued[flow]!, bytes))
          queued[flow]! += bytes
        }
        take()
      }
      for (let left = 200; left > 0 && !isIdle(); left--) take()
      expect([isIdle(), arrived]).toEqual([true, queued])
    }),
    { numRuns: 25 },
  )
})

test('a device that must not be read keeps its packets, and the segments that were held leave', () => {
  const { queues, turns, turn } = workerAfterRequest()
  queues[0]!.push(...backlog(BULK_PORT, 3))
  const first = bytesOf(BULK_PORT, turn().sent)
  turns.mayRead = false
  expect([first + bytesOf(BULK_PORT, turn().sent), queues[0]!.length]).toEqual([SEGMENTS * MSS, 2])
})

test('emptying the device reads every queue, whatever its quantum', () => {
  const { queues, turns, atPeer, isIdle } = worker()
  for (const queue of queues) queue.push(...backlog(BULK_PORT, 3))
  turns.emptyDevice(100)
  expect([isIdle(), bytesOf(BULK_PORT, atPeer())]).toEqual([true, QUEUES * 3 * SEGMENTS * MSS])
})

test('a read that fails is reported', () => {
  const { queues, state, turn } = worker()
  queues[2]!.push(data(LIGHT_PORT, 0, 1))
  state.readErrno = EIO
  turn()
  expect(state.failures).toEqual([EIO])
})
