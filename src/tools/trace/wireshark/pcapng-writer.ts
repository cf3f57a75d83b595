// Makes a pcapng stream of journeys. Journeys end in another order than they begin, so records are held and sorted:
// time never goes backwards in the file. The memory for that is bounded.

import { concatBytes } from '../../../base/bytes.ts'
import { remedyText } from '../../../base/remedy.ts'
import {
  interfaceBlock,
  namesBlock,
  type PacketRecord,
  packetBlock,
  sectionBlock,
  statisticsBlock,
} from '../../capture/pcapng-blocks.ts'
import type { Journey } from '../journey/journey.ts'
import type { AddressNames, TracedNode } from '../packet-trace.ts'
import { CapturePoints } from './capture-points.ts'
import { decodeHint } from './wireshark-profile.ts'

const MAX_HELD_BYTES = 16 * 1024 * 1024
/** Estimated memory of a record beside its frame. */
const RECORD_OVERHEAD_BYTES = 512
const NOTHING = new Uint8Array(0)

/** Each method returns the next bytes of the stream: whole blocks, possibly none. */
export class PcapngWriter {
  readonly #nodes: readonly TracedNode[]
  readonly #names: AddressNames
  readonly #points: CapturePoints
  readonly #counts: { received: number; lost: number }[]
  readonly #held: PacketRecord[] = []
  #heldBytes = 0
  #newestNs = 0n
  #writtenNs = 0n
  /** The newest time at each of the last ticks, oldest first. */
  readonly #ticks: bigint[] = []

  /** `nodes` are all nodes that journeys will name. */
  constructor(nodes: readonly TracedNode[], names: AddressNames) {
    this.#nodes = nodes
    this.#names = names
    this.#points = new CapturePoints(nodes, names)
    this.#counts = this.#points.interfaces.map(() => ({ received: 0, lost: 0 }))
  }

  /** The arguments name the writer in the section header. */
  start(application = 'flannelette', os = 'unknown'): Uint8Array {
    return concatBytes([
      sectionBlock(application, os, remedyText(decodeHint(this.#nodes, 'FILE'))),
      ...this.#points.interfaces.map(({ name, description }) => interfaceBlock(name, description)),
      this.#names.size > 0 ? namesBlock(this.#names) : NOTHING,
    ])
  }

  add(journey: Journey): Uint8Array {
    for (const record of this.#points.recordsOf(journey)) {
      this.#held.push(record)
      this.#heldBytes += record.bytes.length + RECORD_OVERHEAD_BYTES
      if (record.timeNs > this.#newestNs) this.#newestNs = record.timeNs
    }
    return this.#heldBytes > MAX_HELD_BYTES
      ? this.#releaseWhile(() => this.#heldBytes > MAX_HELD_BYTES * 0.75)
      : NOTHING
  }

  /** Releases the records that have been held for `holdTicks` calls, and all older ones. */
  tick(holdTicks: number): Uint8Array {
    if (this.#ticks.push(this.#newestNs) <= holdTicks) return NOTHING
    const limitNs = this.#ticks.shift()!
    return this.#releaseWhile(({ timeNs }) => timeNs <= limitNs)
  }

  /** `lostRecords` is the total of the trace; those that no packet reported count for the first interface. */
  end(lostRecords: number): Uint8Array {
    const packets = this.#releaseWhile(() => true)
    const unreported = Math.max(
      0,
      this.#counts.reduce((rest, { lost }) => rest - lost, lostRecords),
    )
    const statistics = this.#counts.map(({ received, lost }, index) =>
      statisticsBlock(index, this.#writtenNs, received, index === 0 ? lost + unreported : lost),
    )
    return concatBytes([packets, ...statistics])
  }

  #releaseWhile(isDue: (record: PacketRecord) => boolean): Uint8Array {
    const blocks: Uint8Array[] = []
    for (const record of this.#held.sort((a, b) => Number(a.timeNs - b.timeNs))) {
      if (!isDue(record)) break
      this.#heldBytes -= record.bytes.length + RECORD_OVERHEAD_BYTES
      const counts = this.#counts[record.interfaceIndex]!
      counts.received++
      counts.lost += record.dropCount
      blocks.push(packetBlock(this.#inOrder(record)))
    }
    this.#held.splice(0, blocks.length)
    return concatBytes(blocks)
  }

  /** A record that came too late for its place gets the time of its predecessor, and its true time as a comment. */
  #inOrder(record: PacketRecord): PacketRecord {
    if (record.timeNs < this.#writtenNs) {
      return { ...record, timeNs: this.#writtenNs, comments: [...record.comments, `time-ns=${record.timeNs}`] }
    }
    this.#writtenNs = record.timeNs
    return record
  }
}
