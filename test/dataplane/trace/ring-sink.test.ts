// From the engine through a ring to a reader: steps, bytes and times, selection of packets, and losses.
import { describe, expect, it } from 'vitest'
import { type RecordedStep, SKIP_FLOW, SKIP_PACKET, STEPS, type Step, TRACE_PACKET } from '../../../dataplane/step.ts'
import { PacketSelector } from '../../../dataplane/trace/packet-selector.ts'
import { ringMemory, takeRecords } from '../../../dataplane/trace/record-ring.ts'
import { joinSinks, type RecordingOptions, RingSink } from '../../../dataplane/trace/ring-sink.ts'
import { decodeSteps, stepBytes } from '../../../dataplane/trace/step-record.ts'
import { type EnginePair, enginePair, NODE_A } from '../../support/engine/engine-pair.ts'
import { Mutator } from '../../support/engine/mutation.ts'
import {
  countingBytes,
  IPV6,
  icmpEcho,
  ip,
  superFromTun,
  tcpPacket,
  udpPacket,
  viewOf,
} from '../../support/engine/packets.ts'
import { byteIs, WHOLE_PACKETS } from '../../support/engine/recordings.ts'
import { packetsOf } from '../../support/engine/resplit.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const OUTBOUND = ['tun-read', 'lookup', 'fit', 'encap', 'send']
const INBOUND_ICMP = ['receive', 'decap', 'source-check', 'ecn', 'tun-write']
const INBOUND_UDP = ['receive', 'decap', 'source-check', 'ecn', 'checksum', 'merge', 'tun-write']
const PROTOCOL_AT = 9

type ReaderOptions = Partial<RecordingOptions> & { ringBytes?: number; nowMs?: () => number }

/** One sink for both nodes. */
function reader({ memory, a, b }: EnginePair, { ringBytes, nowMs = () => 0, ...options }: ReaderOptions = {}) {
  const ring = ringMemory(ringBytes)
  const sink = new RingSink(memory, ring, { ...WHOLE_PACKETS, ...options }, nowMs)
  for (const { engine } of [a, b]) engine.setSink(sink)
  const take = () => {
    sink.publish()
    const { words, lost } = takeRecords(ring)
    const steps = [...decodeSteps(words, 0)]
    return { steps, lost, kinds: steps.map(({ step }) => step.kind) }
  }
  return { sink, take }
}

const bytesOf = (steps: readonly RecordedStep[], kind: string) =>
  steps.filter(({ step }) => step.kind === kind).map(({ bytes }) => bytes)

describe('a record', () => {
  it('holds every field and byte of every kind of step, also across the end of the ring', () => {
    const pair = enginePair()
    const { a, b, memory } = pair
    const { sink, take } = reader(pair, { ringBytes: 256 * 1024 })
    const emitted: { step: Step; bytes: Uint8Array }[] = []
    const step = (one: Step) => {
      emitted.push({ step: one, bytes: stepBytes(memory, one) })
      sink.step(one)
    }
    const select = (at: number, length: number) => sink.select(at, length) && TRACE_PACKET
    for (const { engine } of [a, b]) engine.setSink({ step, select })
    const mutator = new Mutator(seededRandom(1))
    const seen = new Set<string>()
    for (let round = 0; round < 100; round++) {
      a.send(mutator.packet(), ...mutator.run(3))
      a.sendFromTun(superFromTun(mutator.large(), 1001))
      b.socket.deliver(vxlanFrame(mutator.packet()), ip(NODE_A.underlay))
      b.receive()
      const { steps, kinds } = take()
      expect(steps.map(({ step, bytes }) => ({ step, bytes }))).toEqual(emitted.splice(0))
      for (const kind of kinds) seen.add(kind)
    }
    expect(seen).toEqual(new Set(Object.keys(STEPS)))
  })

  it.each([1, 41, 192, 9000])('holds %i bytes of a super-packet and of each segment and frame', (snapBytes) => {
    const pair = enginePair()
    const { take } = reader(pair, { snapBytes })
    const packet = tcpPacket({ payload: countingBytes(410), checksum: 'partial' })
    const segments = packetsOf(superFromTun(packet, 200))
    pair.a.sendFromTun(superFromTun(packet, 200))
    pair.b.receive()
    const { steps } = take()
    const snap = (bytes: Uint8Array) => bytes.slice(0, snapBytes)
    expect(bytesOf(steps, 'tun-read')).toEqual([snap(packet)])
    for (const kind of ['segment', 'decap']) expect(bytesOf(steps, kind)).toEqual(segments.map(snap))
    for (const kind of ['encap', 'receive'])
      expect(bytesOf(steps, kind)).toEqual(segments.map((one) => snap(vxlanFrame(one))))
  })

  it('of a send or write has the time before the call', () => {
    let calls = 0
    const pair = enginePair({
      wrapSocket: (socket) => ({
        maxSegments: 1,
        receive: () => 0,
        send: (batch) => {
          calls += 1
          socket.send(batch)
        },
      }),
      refuseWrite: () => {
        calls += 1
        return 0
      },
    })
    const { take } = reader(pair, { nowMs: () => 31_536_000_000.5 + calls })
    pair.a.send(icmpEcho())
    expect(take().steps.at(-1)).toMatchObject({ timeNs: 31_536_000_000_500_000n, step: { kind: 'send', bytes: 106 } })
    pair.b.receive()
    expect(take().steps.at(-1)).toMatchObject({
      timeNs: 31_536_000_001_500_000n,
      step: { kind: 'tun-write', bytes: 84 },
    })
  })
})

describe('a filter', () => {
  it.each([
    ['IPv4 identification', 5, (n: number) => udpPacket({ identification: n, payload: countingBytes(8) })],
    ['TCP sequence', 27, (n: number) => tcpPacket({ sequence: n, payload: countingBytes(1) })],
    ['IPv4 payload', 28, (n: number) => udpPacket({ payload: Uint8Array.of(n) })],
    ['IPv6 payload', 48, (n: number) => udpPacket({ ...IPV6, payload: Uint8Array.of(n) })],
    ['port', 23, (n: number) => udpPacket({ destinationPort: n, payload: countingBytes(8) })],
  ])('on the %s finds one packet of a burst, with all its steps', (_, offset, packet) => {
    const pair = enginePair()
    const { take } = reader(pair, { filter: byteIs(offset, 7) })
    pair.a.send(...Array.from({ length: 12 }, (_, n) => packet(n)))
    pair.b.receive()
    const { steps, kinds } = take()
    expect(kinds).toEqual([...OUTBOUND, ...INBOUND_UDP])
    expect(bytesOf(steps, 'decap')).toEqual([packet(7)])
    expect(pair.b.counters.get('inbound.packets.passed')).toBe(12)
  })

  it.each([
    [{}, [4, 5, 10, 11, 24, 25, 26, 27]],
    [IPV6, [44, 45, 46, 47]],
  ])('skips a whole flow unless it has read a byte that changes within it', (family, changing) => {
    const packet = udpPacket(family)
    for (const offset of packet.keys()) {
      const selection = new PacketSelector(viewOf(packet), byteIs(offset, 256), 1).select(0, packet.length)
      expect(selection).toBe(changing.includes(offset) ? SKIP_PACKET : SKIP_FLOW)
    }
  })

  it('belongs to one reader', () => {
    const pair = enginePair()
    const readers = [1, 17, 6].map((protocol) => reader(pair, { filter: byteIs(PROTOCOL_AT, protocol) }))
    for (const { engine } of [pair.a, pair.b]) engine.setSink(joinSinks(readers.map(({ sink }) => sink)))
    pair.a.send(icmpEcho(), udpPacket({ payload: countingBytes(200) }))
    pair.b.receive()
    pair.a.send(icmpEcho({ destination: '10.244.9.9' }))
    expect(readers.map(({ take }) => take().kinds)).toEqual([
      [...OUTBOUND, ...INBOUND_ICMP, 'tun-read', 'lookup', 'drop', 'icmp-answer'],
      [...OUTBOUND, ...INBOUND_UDP],
      [],
    ])
  })
})

it('a sample has the same flows on both nodes and in both directions', () => {
  const pair = enginePair()
  const { take } = reader(pair, { sampleOneIn: 8 })
  const counts: number[] = []
  for (let port = 1000; port < 1800; port++) {
    pair.a.send(udpPacket({ source: '10.244.1.2', sourcePort: port, destination: '10.244.2.3', destinationPort: 53 }))
    pair.b.send(udpPacket({ source: '10.244.2.3', sourcePort: 53, destination: '10.244.1.2', destinationPort: port }))
    for (const node of [pair.a, pair.b]) node.receive()
    counts.push(take().kinds.filter((kind) => kind === 'send' || kind === 'tun-write').length)
  }
  expect(new Set(counts)).toEqual(new Set([0, 4]))
  expect(Math.abs(counts.filter(Boolean).length - 100)).toBeLessThan(30)
})

describe('a full ring', () => {
  it('loses whole packets of the trace and counts them, and none of the traffic', () => {
    const pair = enginePair()
    const { take } = reader(pair, { ringBytes: 16 * 1024, snapBytes: 64 })
    pair.a.send(...Array.from({ length: 500 }, () => icmpEcho()))
    const { steps, kinds, lost } = take()
    expect(lost).toBeGreaterThan(300)
    for (const kind of ['tun-read', 'encap']) expect(bytesOf(steps, kind)).toHaveLength(500 - lost)
    expect(kinds.at(-1)).toBe('send')
    pair.a.send(icmpEcho())
    expect(take()).toMatchObject({ kinds: OUTBOUND, lost: 0 })
    expect(pair.b.receive()).toHaveLength(501)
  })

  it('counts the steps of a super-packet that do not fit', () => {
    const pair = enginePair()
    const { take } = reader(pair, { ringBytes: 4096, snapBytes: 64 })
    pair.a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(500), checksum: 'partial' }), 10))
    const { steps, lost } = take()
    expect(lost).toBeGreaterThan(0)
    expect(steps.length + lost).toBe(3 + 2 * 50 + 1)
  })
})
