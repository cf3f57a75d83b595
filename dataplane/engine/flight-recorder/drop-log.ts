// The last drops of a worker in shared memory. Each reason has a separate ring of slots, so that a flood of one kind does
// not displace a rare drop of another. The worker overwrites the oldest slot and never waits; any number of readers copy
// slots and discard those that were overwritten meanwhile.
//
// Layout in 32-bit words: the number of drops of each reason, modulo 2^32; then the slots of each reason.

import { DROP_REASON_NAMES } from '../../drop-reason.ts'
import { sharedMemory } from '../../memory/shared-memory.ts'

/** Index of each fact in a slot. A fact that does not apply is 0. */
export const FACT = {
  time: 0,
  /** Index in DROP_REASON_NAMES. */
  reason: 2,
  /** One of {@link STAGE}. */
  stage: 3,
  id: 4,
  packets: 5,
  /** Bytes of the packet; of the frame for the stages `received`, `decapsulated` and `sourceChecked`. */
  length: 6,
  keptBytes: 7,
  gsoType: 8,
  /** Of a super-packet, or of a GRO batch. */
  segmentSize: 9,
  needsChecksum: 10,
  /** The size that was compared with `mtuBytes`. */
  size: 11,
  mtuBytes: 12,
  /** 0 without a response: no ICMP error has that type. */
  icmpType: 13,
  icmpCode: 14,
  icmpSuppressed: 15,
  encapBytes: 16,
  innerLength: 17,
  port: 18,
  tos: 19,
  generation: 20,
  /** IP version of the underlay, then four words of address: the outer source. */
  sender: 21,
  /** As `sender`: the address of the entry's VTEP. */
  vtep: 26,
  /** See ForwardingTable.copyEntry. */
  entry: 31,
  bytes: 48,
} as const

/** How far a packet came. */
export const STAGE = { read: 0, lookedUp: 1, received: 2, decapsulated: 3, sourceChecked: 4, written: 5 } as const

/** Bytes kept of a dropped packet: all headers, and the start of the payload. */
export const DROP_SNAP_BYTES = 192
export const SLOT_WORDS = FACT.bytes + DROP_SNAP_BYTES / 4
/** A power of two. The slot that the worker writes next cannot be read. */
const SLOTS_PER_REASON = 64
const REASONS = DROP_REASON_NAMES.length

/** About 0.8 MiB; only the pages of reasons that occur become resident. */
export function dropLogMemory(): SharedArrayBuffer {
  return sharedMemory(slotIndex(REASONS, 0) * 4)
}

/** Index of the first word of the slot for drop number `serial` of a reason. */
export function slotIndex(reason: number, serial: number): number {
  return REASONS + (reason * SLOTS_PER_REASON + (serial & (SLOTS_PER_REASON - 1))) * SLOT_WORDS
}

export class DropLogReader {
  readonly #words: Int32Array
  readonly #taken = new Int32Array(REASONS)

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Int32Array(memory)
  }

  /** Copies the slots written since the last call, at most the latest `most` of each reason; the rest counts as lost. */
  take(most = SLOTS_PER_REASON): { readonly words: Int32Array; readonly lost: number } {
    const slots: Int32Array[] = []
    let lost = 0
    for (let reason = 0; reason < REASONS; reason++) {
      const count = Atomics.load(this.#words, reason)
      const added = (count - this.#taken[reason]!) >>> 0
      const copied = this.#copy(reason, count, Math.min(added, most))
      this.#taken[reason] = count
      slots.push(...copied)
      lost += added - copied.length
    }
    const words = new Int32Array(slots.length * SLOT_WORDS)
    for (const [index, slot] of slots.entries()) words.set(slot, index * SLOT_WORDS)
    return { words, lost }
  }

  /** Copies the latest slot first, which the worker overwrites last. Returns the oldest first. */
  #copy(reason: number, count: number, wanted: number): Int32Array[] {
    const slots: Int32Array[] = []
    for (let serial = count - 1; serial >= count - wanted; serial--) {
      const index = slotIndex(reason, serial)
      const slot = this.#words.slice(index, index + SLOT_WORDS)
      if ((Atomics.load(this.#words, reason) - serial) >>> 0 >= SLOTS_PER_REASON) break
      slots.push(slot)
    }
    return slots.reverse()
  }
}
