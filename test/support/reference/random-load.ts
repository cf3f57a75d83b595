// The load for engine and reference engine: batches of real packets, mutated, for either direction.
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import { type EncapsulationName, NODE_A, UNKNOWN_SOURCE } from '../engine/engine-pair.ts'
import { Mutator } from '../engine/mutation.ts'
import { fromTun, partialFromTun, superFromTun } from '../engine/packets.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { groBatch, vxlanFrame } from '../wire/vxlan-frame.ts'
import { EngineComparison } from './engine-comparison.ts'
import type { Arriving } from './reference-engine.ts'
import { inspect } from './reference-inspect.ts'

const BATCH = 24
/** Most bytes of a GRO batch. */
const MAX_BATCH_BYTES = 65_000
const VNET_LAYER = [{ fields: virtioNet.FIELDS, at: 0 }]
const TUNNEL_LAYERS = [
  { fields: vxlan.FIELDS, at: 0 },
  { fields: ethernet.FIELDS, at: vxlan.HEADER_LEN },
]

/** Reads from a TUN, none of them empty: plain packets, partial ones, super-packets, and wrong virtio-net headers. */
function tunBatch(mutator: Mutator): Uint8Array[] {
  const reads: Uint8Array[] = []
  while (reads.length < BATCH) {
    const kind = mutator.below(8)
    if (kind === 0) reads.push(...mutator.run(1 + mutator.below(8)).map((packet) => fromTun(packet)))
    else if (kind === 1) reads.push(...readsOfOneFlow(mutator))
    else reads.push(...[oneRead(mutator)].filter((read) => read.length > 0))
  }
  return reads
}

/**
 * Consecutive packets, all with partial checksum or none of them; some with another byte in their headers, or another
 * length.
 */
function readsOfOneFlow(mutator: Mutator): Uint8Array[] {
  const isPartial = mutator.once(2)
  return mutator.run(2 + mutator.below(10)).map((packet) => {
    const facts = inspect(packet)
    const read =
      isPartial && typeof facts !== 'string' && facts.headerBytes > 0 ? partialFromTun(packet) : fromTun(packet)
    if (mutator.once(10)) read[mutator.below(Math.min(read.length, 40))] = mutator.below(256)
    const resized = mutator.once(6) ? mutator.resize(read) : read
    return resized.length > 0 ? resized : read
  })
}

function oneRead(mutator: Mutator): Uint8Array {
  if (mutator.once(6)) {
    const read = superFromTun(
      mutator.large(),
      mutator.pick([100, 536, 1398, 1400, 1410, 1500]),
      mutator.pick([0, 0, 0x80]),
    )
    return mutator.once(3) ? mutator.resize(mutator.change(read, VNET_LAYER)) : read
  }
  const packet = mutator.packet()
  const facts = inspect(packet)
  const isPartial = typeof facts !== 'string' && facts.headerBytes > 0 && mutator.once(3)
  const read = isPartial ? partialFromTun(packet) : fromTun(packet)
  return mutator.once(6) ? mutator.resize(mutator.change(read, VNET_LAYER)) : read
}

/** Datagrams as they arrive: single frames, GRO batches, a kernel's super-packets, and those of unknown sources. */
function underlayBatch(mutator: Mutator, encapsulation: EncapsulationName): Arriving[] {
  const frame = (packet: Uint8Array): Uint8Array => {
    if (encapsulation === 'udp') return packet
    const whole = vxlanFrame(packet, { padding: mutator.pick([0, 0, 0, 6, 18]) })
    return mutator.once(12) ? mutator.resize(mutator.change(whole, TUNNEL_LAYERS)) : whole
  }
  const arriving = (bytes: Uint8Array, segmentSize = 0): Arriving => {
    const from = mutator.once(40) ? UNKNOWN_SOURCE : NODE_A.underlay
    return { bytes, from, tos: mutator.once(4) ? mutator.below(256) : 0, segmentSize }
  }
  const datagrams: Arriving[] = []
  while (datagrams.length < BATCH) {
    const kind = mutator.below(12)
    if (kind === 0) {
      const batch = groBatch(mutator.run(2 + mutator.below(6)).map(frame))
      datagrams.push(arriving(batch.bytes, batch.segmentSize))
    } else if (kind === 5) {
      const batch = batchOfOneFlow(mutator, encapsulation)
      datagrams.push(arriving(batch.bytes, batch.segmentSize))
    } else if (kind === 1) {
      datagrams.push(arriving(frame(mutator.large()), mutator.pick([0, 0, 100, 1398, 1448])))
    } else if (kind < 5) {
      datagrams.push(...mutator.run(1 + mutator.below(6)).map((packet) => arriving(frame(packet))))
    } else {
      datagrams.push(arriving(frame(mutator.packet()), mutator.once(10) ? 1 + mutator.below(200) : 0))
    }
  }
  return datagrams
}

/** A GRO batch of consecutive frames of one size, perhaps with a byte or two of it changed. */
function batchOfOneFlow(mutator: Mutator, encapsulation: EncapsulationName): ReturnType<typeof groBatch> {
  const padding = mutator.pick([0, 0, 6])
  const packets = mutator.run(2 + mutator.below(mutator.once(6) ? 80 : 12))
  const frames = packets.map((packet) => (encapsulation === 'udp' ? packet : vxlanFrame(packet, { padding })))
  const batch = groBatch(frames.slice(0, Math.floor(MAX_BATCH_BYTES / frames[0]!.length)))
  for (let change = mutator.pick([0, 0, 1, 2]); change > 0; change--) {
    batch.bytes[mutator.below(batch.bytes.length)] = mutator.below(256)
  }
  return batch
}

/** Runs at least that many frames each way through engine and reference. @throws Error at the first difference */
export function compareEngines(encapsulation: EncapsulationName, seed: number, frames: number): EngineComparison {
  const comparison = new EngineComparison(encapsulation)
  const mutator = new Mutator(seededRandom(seed))
  const feed = {
    outbound: () => comparison.outbound(tunBatch(mutator)),
    inbound: () => comparison.inbound(underlayBatch(mutator, encapsulation)),
  }
  for (const direction of ['outbound', 'inbound'] as const) {
    for (let fed = 0, batch = 0; fed < frames; batch++) {
      try {
        fed += feed[direction]()
      } catch (error) {
        throw new Error(`seed ${seed}, ${encapsulation}, ${direction} batch ${batch}`, { cause: error })
      }
    }
  }
  return comparison
}
