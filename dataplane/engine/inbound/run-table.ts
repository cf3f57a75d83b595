// The flows of the batch that the coalescer works on, each with its run of packets. A bounded hash table with linear probing.
// A flow keeps its entry until the table is cleared, also after its run was written, so that nothing is ever removed.
import { flowHashOf } from '../inner/flow-hasher.ts'
import { InnerPacket, sameHosts } from '../inner/inner-packet.ts'

/** More than the frames of a GRO batch. */
const MAX_FLOWS = 128
/** A power of two. Most slots stay empty, which ends every search. */
const SLOTS = 4 * MAX_FLOWS
const EMPTY = -1
/** Packets in one write: the bound of the kernel's GRO for UDP, and of latency for TCP. */
export const MAX_PACKETS = 64

/** Packets of one flow that will be written together. */
export class Run {
  /** ID of the first packet that is traced, 0 without one. */
  id = 0
  /** The first packet, whose header becomes the super-packet's. */
  readonly head = new InnerPacket()
  /** Payload bytes of the first packet: no later packet may have more. */
  payloadBytes = 0
  payloadTotal = 0
  nextSequence = 0
  /** 0 after the run was written. */
  packets = 0
  frameBytes = 0
  partial = false
  /** Datagram bytes of each packet. */
  readonly frameBytesOf = new Uint32Array(MAX_PACKETS)
  /** The head's own checksum, in case the kernel refuses the super-packet. */
  transportChecksum = 0
  readonly iovecs: number

  constructor(iovecs: number) {
    this.iovecs = iovecs
  }
}

export class RunTable {
  /** The first {@link count} are in use, in the order in which their flows appeared. */
  readonly runs: readonly Run[]
  count = 0
  readonly #view: DataView
  /** Indices of runs. */
  readonly #slots = new Int16Array(SLOTS).fill(EMPTY)
  readonly #slotOfRun = new Uint16Array(MAX_FLOWS)

  /** `reserveIovecs` returns the offset of the iovecs for one run. */
  constructor(view: DataView, reserveIovecs: () => number) {
    this.#view = view
    this.runs = Array.from({ length: MAX_FLOWS }, () => new Run(reserveIovecs()))
  }

  get isFull(): boolean {
    return this.count === MAX_FLOWS
  }

  /** The run of a TCP or UDP packet's flow, `null` if the flow has no entry. */
  find(packet: InnerPacket): Run | null {
    const index = this.count === 0 ? EMPTY : this.#slots[this.#slotOf(packet)]!
    return index === EMPTY ? null : this.runs[index]!
  }

  /**
   * Enters a new flow into a table that is not full. The caller makes the packet the head of the returned run, and leaves
   * its addresses in memory until {@link clear}.
   */
  add(packet: InnerPacket): Run {
    const slot = this.#slotOf(packet)
    this.#slots[slot] = this.count
    this.#slotOfRun[this.count] = slot
    return this.runs[this.count++]!
  }

  clear(): void {
    while (this.count > 0) this.#slots[this.#slotOfRun[--this.count]!] = EMPTY
  }

  /** The slot of the packet's flow, or the empty one where it belongs. */
  #slotOf(packet: InnerPacket): number {
    const view = this.#view
    const hash = flowHashOf(view, packet)
    // The lower bits: flows that share a GRO batch have one source port, which the sender chose by the upper bits.
    for (let slot = hash & (SLOTS - 1); ; slot = (slot + 1) & (SLOTS - 1)) {
      const index = this.#slots[slot]!
      if (index === EMPTY) return slot
      const { head } = this.runs[index]!
      if (head.ports === packet.ports && head.protocol === packet.protocol && sameHosts(view, head, packet)) return slot
    }
  }
}
