// Many flows share system calls as one flow does, and neither direction keeps the other waiting.
import { describe, expect, it, vi } from 'vitest'
import { TURN_PACKETS } from '../../../dataplane/engine/options.ts'
import { enginePair } from '../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  sameBytes,
  superFromTun,
  tcpPacket,
  udpPacket,
  viewOf,
} from '../../support/engine/packets.ts'
import { resplit } from '../../support/engine/resplit.ts'

const SIZE = 64
const KINDS = {
  UDP: (sourcePort: number, n: number) => udpPacket({ sourcePort, identification: n, payload: countingBytes(SIZE, n) }),
  TCP: (sourcePort: number, n: number) =>
    tcpPacket({ sourcePort, identification: n, sequence: n * SIZE, payload: countingBytes(SIZE, n) }),
}
const byFlow = (packets: readonly Uint8Array[]) =>
  packets.toSorted((one, other) => viewOf(one).getUint16(20) - viewOf(other).getUint16(20))

describe.each(['UDP', 'TCP'] as const)('%s flows that alternate', (kind) => {
  /** Sends four packets of each flow, and asserts that each flow arrives whole and in order. */
  function cross(flows: number) {
    const { a, b } = enginePair()
    const given = Array.from({ length: 4 * flows }, (_, n) => KINDS[kind](1000 + (n % flows), Math.floor(n / flows)))
    a.send(...given)
    const written = b.receive()
    expect(sameBytes(byFlow(written.flatMap(resplit)), byFlow(given))).toBe(true)
    return { sends: a.counters.get('outbound.calls.send'), writes: written.length }
  }

  it.each([1, 64, 128])('%i need one send, and one write each', (flows) => {
    expect(cross(flows)).toEqual({ sends: 1, writes: flows })
  })

  it.each([129, 600])('%i exceed the table, and keep their order', (flows) => {
    expect(cross(flows).writes).toBeGreaterThan(flows)
  })
})

it.each([
  ['small packets', fromTun(KINDS.UDP(1000, 0)), 1],
  ['super-packets', superFromTun(tcpPacket({ payload: countingBytes(32 * SIZE), checksum: 'partial' }), SIZE), 32],
])('a turn of either direction moves a bounded part of a backlog of %s', (_, read, packetsEach) => {
  const { a, b } = enginePair({ queueLength: 128 })
  for (let packets = 0; packets < 3 * TURN_PACKETS; packets += packetsEach) a.device.queue(read)
  a.engine.outbound()
  expect(a.counters.get('outbound.packets.passed')).toBe(TURN_PACKETS)
  a.sendFromTun()
  b.engine.inbound()
  expect(b.counters.get('inbound.packets.passed')).toBeGreaterThanOrEqual(TURN_PACKETS)
  expect(b.counters.get('inbound.packets.passed')).toBeLessThanOrEqual(2 * TURN_PACKETS)
  b.receive()
  expect(b.counters.get('inbound.packets.passed')).toBe(3 * TURN_PACKETS)
})

describe('a turn with a limit', () => {
  const superPacket = superFromTun(tcpPacket({ payload: countingBytes(32 * SIZE), checksum: 'partial' }), SIZE)

  it.each([
    [1, 1, 32],
    [32, 1, 32],
    [33, 2, 64],
    [1000, 3, 96],
  ])('of %i packets takes %i super-packets, outbound and inbound', (maxPackets, taken, moved) => {
    const { a, b } = enginePair()
    for (let n = 0; n < 3; n++) a.device.queue(superPacket)
    expect(a.engine.outbound(maxPackets)).toBe(taken)
    expect([a.engine.movedPackets, a.counters.get('outbound.packets.passed')]).toEqual([moved, moved])

    b.receive()
    for (let n = 0; n < 3; n++) {
      a.device.queue(superPacket)
      while (a.engine.outbound(1) > 0);
    }
    const before = b.counters.get('inbound.packets.passed')
    b.engine.inbound(maxPackets)
    expect(b.counters.get('inbound.packets.passed') - before).toBe(b.engine.movedPackets)
    expect(b.engine.movedPackets).toBe(moved)
  })

  it('that begins with a single datagram does not take all GRO batches behind it', () => {
    const { a, b } = enginePair()
    a.send(KINDS.UDP(1000, 0))
    for (let n = 0; n < 10; n++) a.sendFromTun(superPacket)
    b.engine.inbound(32)
    expect(b.engine.movedPackets).toBe(33)
  })

  it('of one packet makes one call in each direction', () => {
    const { a, b } = enginePair()
    const read = vi.spyOn(a.device, 'read')
    const receive = vi.spyOn(b.socket, 'receive')
    a.device.queue(fromTun(KINDS.UDP(1000, 0)))
    a.engine.outbound(1)
    b.engine.inbound(1)
    expect([read.mock.calls.length, receive.mock.calls.length, b.written.length]).toEqual([1, 1, 1])
  })
})
