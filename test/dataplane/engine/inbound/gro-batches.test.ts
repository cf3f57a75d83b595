// Frames of a GRO batch with identical headers are processed together: what is written and counted equals what is
// written and counted when each frame is checked, also when the TUN refuses coalesced packets.
import { describe, expect, it } from 'vitest'
import { EINVAL } from '../../../../dataplane/driver/errno.ts'
import * as virtioNet from '../../../../dataplane/wire/virtio-net.ts'
import { enginePair, NODE_A, type NodeOptions, recordSteps } from '../../../support/engine/engine-pair.ts'
import { Mutator } from '../../../support/engine/mutation.ts'
import { countingBytes, ip, udpPacket } from '../../../support/engine/packets.ts'
import { seededRandom } from '../../../support/wire/seeded-random.ts'
import { groBatch, vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const BATCHES = 40
const MAX_BYTES = 65_000

type Batch = ReturnType<typeof groBatch>

/** A node B, and how many frames it has processed together; none when it `checksEach` of them. */
function receiver(options: NodeOptions, checksEach: boolean) {
  const { b, memory } = enginePair(options)
  const { countIdenticalHeaders } = memory
  const taken = { frames: 0 }
  const counted: typeof countIdenticalHeaders = (...facts) => {
    const count = checksEach ? 0 : countIdenticalHeaders(...facts)
    taken.frames += count
    return count
  }
  Object.assign(memory, { countIdenticalHeaders: counted })
  const take = (batches: readonly Batch[]) => {
    for (const { bytes, segmentSize } of batches) b.socket.deliver(bytes, ip(NODE_A.underlay), { segmentSize, tos: 0 })
    return b.receive().map(({ vnet, packet }) => `${JSON.stringify(vnet)} ${Buffer.from(packet).toString('hex')}`)
  }
  return { b, take, taken }
}

function batches(seed: number): Batch[] {
  const mutator = new Mutator(seededRandom(seed))
  return Array.from({ length: BATCHES }, () => {
    const frames = mutator.run(1 + mutator.below(140)).map((packet) => vxlanFrame(packet))
    const batch = groBatch(frames.slice(0, Math.floor(MAX_BYTES / frames[0]!.length)))
    // The last frame of a GRO batch may be shorter than the others.
    const end = batch.bytes.length - (mutator.once(4) ? mutator.below(batch.segmentSize) : 0)
    return { bytes: batch.bytes.slice(0, end), segmentSize: batch.segmentSize }
  })
}

const OPTIONS: readonly { readonly name: string; readonly options: NodeOptions }[] = [
  { name: 'a TUN that accepts everything', options: {} },
  {
    name: 'a TUN that refuses GSO packets',
    options: { refuseWrite: ({ vnet }) => (vnet.gsoType === virtioNet.GSO_NONE ? 0 : EINVAL) },
  },
  { name: 'no coalescing of UDP', options: { settings: { mergeUdp: false } } },
]

describe.each(OPTIONS)('with $name', ({ options }) => {
  it.each([1, 2])('a GRO batch is written and counted as if each frame were checked (seed %i)', (seed) => {
    const quick = receiver(options, false)
    const slow = receiver(options, true)
    const all = batches(seed)
    for (const one of all) expect(quick.take([one]).join('\n')).toBe(slow.take([one]).join('\n'))
    expect(quick.take(all.slice(0, 9)).join('\n')).toBe(slow.take(all.slice(0, 9)).join('\n'))
    expect(quick.b.counters.snapshot()).toEqual(slow.b.counters.snapshot())
    expect(quick.taken.frames).toBeGreaterThan(0)
  })
})

it('is processed frame by frame while a step sink is set', () => {
  const node = receiver({}, false)
  const steps = recordSteps(node.b)
  const batch = groBatch(
    Array.from({ length: 5 }, (_, index) => vxlanFrame(udpPacket({ payload: countingBytes(9, index) }))),
  )
  node.take([batch])
  expect(steps.filter(({ kind }) => kind === 'checksum')).toHaveLength(5)
  node.b.engine.setSink(null)
  node.take([batch])
  expect(node.taken.frames).toBe(4)
})

it('is processed frame by frame where the tunnel counts as a hop', () => {
  const node = receiver({ encapsulation: 'udp' }, false)
  const packets = Array.from({ length: 5 }, (_, index) => udpPacket({ payload: countingBytes(9, index) }))
  expect(node.take([groBatch(packets)])).toHaveLength(1)
  expect(node.taken.frames).toBe(0)
})
