// Steps that a reader derives from repeats, against those of an engine that takes the full path for every packet.
import { expect, it } from 'vitest'
import { EINVAL } from '../../../dataplane/driver/errno.ts'
import { isTraced, type RecordedStep, SKIP_PACKET, type StepSink, TRACE_PACKET } from '../../../dataplane/step.ts'
import { ringMemory, takeRecords } from '../../../dataplane/trace/record-ring.ts'
import { joinSinks, type RecordingOptions, RingSink } from '../../../dataplane/trace/ring-sink.ts'
import { decodeSteps } from '../../../dataplane/trace/step-record.ts'
import { FLAG_NEEDS_CSUM } from '../../../dataplane/wire/virtio-net.ts'
import { entriesFor, NODE_A, NODE_B, type NodeOptions, wrappedPair } from '../../support/engine/engine-pair.ts'
import { LimitedPath } from '../../support/engine/limited-path.ts'
import { fromTun, IPV6, ip, tcpPacket, udpPacket } from '../../support/engine/packets.ts'
import { byteIs, WHOLE_PACKETS } from '../../support/engine/recordings.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

type Reader = Partial<RecordingOptions> & { ringBytes?: number }
type TracedPair = ReturnType<typeof tracedPair>

function withoutFlowCache(sink: StepSink): StepSink {
  return {
    select: (at, length) => (isTraced(sink.select!(at, length)) ? TRACE_PACKET : SKIP_PACKET),
    step: (step) => sink.step(step),
  }
}

/** Byte strings are compared far faster than arrays. */
const comparable = ({ step, bytes }: RecordedStep) => ({ ...step, hex: Buffer.from(bytes).toString('hex') })

function tracedPair(readers: Reader[], wrap = (sink: StepSink) => sink, options: NodeOptions = {}) {
  const pair = wrappedPair((socket) => new LimitedPath(socket), options)
  const rings = readers.map(({ ringBytes }) => ringMemory(ringBytes))
  const sinks = rings.map(
    (ring, index) => new RingSink(pair.memory, ring, { ...WHOLE_PACKETS, ...readers[index] }, () => 0),
  )
  for (const { engine } of [pair.a, pair.b]) engine.setSink(wrap(joinSinks(sinks)!))
  const take = (reader = 0) => {
    sinks[reader]!.publish()
    const { words, lost } = takeRecords(rings[reader]!)
    const all = [...decodeSteps(words, 0)]
    // A collision of IDs in the sink records the write of another reader's packet.
    const ids = new Set(all.flatMap(({ step }) => (step.kind === 'decap' ? step.id : [])))
    const steps = all.filter(({ step }) => step.kind !== 'tun-write' || ids.has(step.id))
    return { steps: steps.map(comparable), words: words.length, lost }
  }
  return { ...pair, take }
}

/** A burst of one flow with a few odd packets, sent by node A or by a kernel VTEP. */
function randomBurst(below: (limit: number) => number): (pair: TracedPair) => void {
  const pick = <T>(...choices: T[]) => choices[below(choices.length)]!
  const isTcp = pick(true, false)
  const isIpv6 = pick(true, false, false)
  const isOffloaded = pick(true, false)
  const flow = { ...(isIpv6 ? IPV6 : {}), tos: below(4), sourcePort: 1000 + below(4) }
  const length = pick(1, 3, 64, 65, 300)
  const padding = new Uint8Array(pick(0, 0, 5))
  const oddities = [{ ttl: 9 }, { tos: 2 }, { tos: 3 }, { checksum: 'partial' }, { checksum: 'bad' }] as const
  const packets = Array.from({ length: pick(2, 20, 80) }, (_, index) => {
    const payload = Uint8Array.from({ length }, () => below(256))
    const fields = { ...flow, identification: index, sequence: index * length, payload, ...oddities[below(40)] }
    const build = isTcp ? tcpPacket : udpPacket
    return Buffer.concat([build(isOffloaded ? { checksum: 'partial', ...fields } : fields), padding])
  })
  if (pick(true, false)) {
    const offload = { flags: FLAG_NEEDS_CSUM, checksumStart: isIpv6 ? 40 : 20, checksumOffset: isTcp ? 16 : 6 }
    return ({ a }) => a.sendFromTun(...packets.map((packet) => fromTun(packet, isOffloaded ? offload : {})))
  }
  const frames = packets.map((packet) => vxlanFrame(packet))
  const outer = { tos: pick(0, 1, 3, 3), segmentSize: frames[0]!.length }
  return ({ b }) => b.socket.deliver(Buffer.concat(frames), ip(NODE_A.underlay), outer)
}

const burst = (length: number, bytes = 64) =>
  Array.from({ length }, (_, identification) => udpPacket({ identification, payload: new Uint8Array(bytes) }))

it.each<[string, Reader[]]>([
  ['whole packets', [{}]],
  ['snap lengths', [{ snapBytes: 192, ringBytes: 256 * 1024 }, { snapBytes: 27 }, { snapBytes: 1 }]],
  ['filters on flows', [{ filter: byteIs(9, 17) }, { filter: byteIs(1, 3) }, { sampleOneIn: 2 }]],
  ['a filter on single packets', [{}, { filter: byteIs(5, 1) }]],
])('random traffic has the same steps and bytes in fewer words: %s', (_, readers) => {
  const random = seededRandom(1)
  const cached = tracedPair(readers)
  const full = tracedPair(readers, withoutFlowCache)
  let savedWords = 0
  for (let round = 0; round < 150; round++) {
    const send = randomBurst((limit) => Math.floor(random() * limit))
    for (const pair of [cached, full]) {
      if (round % 7 === 0) pair.a.learn(...entriesFor(NODE_B))
      send(pair)
      pair.b.receive()
    }
    for (const reader of readers.keys()) {
      const derived = cached.take(reader)
      const emitted = full.take(reader)
      expect(derived.steps).toEqual(emitted.steps)
      savedWords += emitted.words - derived.words
    }
  }
  expect(savedWords).toBeGreaterThan(0)
})

it('repeats keep their ICMP answers and single writes after a refused call', () => {
  const [derived, emitted] = [undefined, withoutFlowCache].map((wrap) => {
    const { a, b, socket, take } = tracedPair([{}], wrap, {
      refuseWrite: ({ vnet }) => (vnet.gsoSize > 0 ? EINVAL : 0),
    })
    a.send(...burst(5))
    b.receive()
    const writes = take().steps
    socket.payloads.set(ip(NODE_B.underlay), 1000)
    a.send(...burst(70, 1200))
    return [...writes, ...take().steps]
  })
  expect(derived).toEqual(emitted)
  expect(derived!.filter(({ kind }) => kind === 'tun-write')).toHaveLength(1 + 5)
})

it('repeats keep their bytes while the engine reuses its memory', () => {
  const [derived, emitted] = [undefined, withoutFlowCache].map((wrap) => {
    const { a, take } = tracedPair([{}], wrap)
    a.send(...burst(300, 1200), ...burst(300))
    return take().steps
  })
  expect(derived).toEqual(emitted)
})

it('the records of a turn can be read without those of earlier turns', () => {
  const { a, take } = tracedPair([{}])
  a.send(...burst(3))
  take()
  a.send(...burst(3))
  expect(take().steps.filter(({ kind }) => kind === 'lookup')).toHaveLength(3)
})

it.each([64, 192])('a full ring counts each repeat that it loses, with a snap length of %i', (snapBytes) => {
  const { a, b, take } = tracedPair([{ snapBytes, ringBytes: 16 * 1024 }])
  for (const move of [() => a.send(...burst(500)), () => b.receive()]) {
    move()
    const { steps, lost } = take()
    expect(lost).toBeGreaterThan(0)
    expect(steps.filter(({ kind }) => kind === 'encap' || kind === 'merge')).toHaveLength(500 - lost)
  }
})
