// A bounded queue of records in shared memory, from one worker to one reader. The writer never waits: a record without
// room is counted as lost. Positions count 32-bit words and wrap at 2^32.
import { sharedMemory } from '../memory/shared-memory.ts'

/** Cells in front of the records; the reader's cell has a separate cache line. */
const HEAD = 0
const LOST = 1
/** Two cells. */
const HEARTBEAT = 2
const TAIL = 16
const CELLS = 32
/** A record is written contiguously, into spare words behind the ring if necessary. The largest has 64 KiB of packet. */
const SPARE_WORDS = 17 * 1024
const DEFAULT_BYTES = 4 * 1024 * 1024

/** Returned by {@link RingWriter.reserve} when the ring is full. */
export const NO_ROOM = -1

/** Records that a reader has taken. */
export interface TakenRecords {
  /** Whole records, oldest first. */
  readonly words: Int32Array
  /** Records that were lost since the previous call. */
  readonly lost: number
}

/** Memory for a ring that holds `bytes`, a power of two. */
export function ringMemory(bytes = DEFAULT_BYTES): SharedArrayBuffer {
  return sharedMemory((CELLS + SPARE_WORDS) * 4 + bytes)
}

/** Continues behind the records that a previous writer has published. */
export class RingWriter {
  readonly words: Int32Array
  readonly #cells: Int32Array
  readonly #size: number
  #head: number
  /** The reader's position at the last {@link refresh}. */
  #tail = 0
  #lost = 0

  constructor(memory: SharedArrayBuffer) {
    this.#cells = new Int32Array(memory, 0, CELLS)
    this.words = new Int32Array(memory, CELLS * 4)
    this.#size = this.words.length - SPARE_WORDS
    this.#head = Atomics.load(this.#cells, HEAD)
    this.#refresh()
  }

  /** True if less than a quarter is free. The rest is for the steps of packets that have begun. */
  get isNearlyFull(): boolean {
    return !this.#hasRoom(this.#size >> 2)
  }

  /** Returns the index in {@link words} for a record of at most `count` words, or {@link NO_ROOM}. */
  reserve(count: number): number {
    return this.#hasRoom(count) ? this.#head & (this.#size - 1) : NO_ROOM
  }

  /** Appends the `count` words that were written at the reserved index. */
  append(count: number): void {
    const end = (this.#head & (this.#size - 1)) + count
    if (end > this.#size) this.words.copyWithin(0, this.#size, end)
    this.#head = (this.#head + count) | 0
  }

  countLost(records = 1): void {
    this.#lost += records
  }

  /** Makes records and losses visible to the reader. */
  publish(): void {
    Atomics.store(this.#cells, HEAD, this.#head)
    if (this.#lost > 0) Atomics.add(this.#cells, LOST, this.#lost)
    this.#lost = 0
  }

  #hasRoom(count: number): boolean {
    if (((this.#head - this.#tail) | 0) + count <= this.#size) return true
    this.#refresh()
    return ((this.#head - this.#tail) | 0) + count <= this.#size
  }

  #refresh(): void {
    this.#tail = Atomics.load(this.#cells, TAIL)
  }
}

/** Copies all published records out of a ring and frees their room. */
export function takeRecords(memory: SharedArrayBuffer): TakenRecords {
  const cells = new Int32Array(memory, 0, CELLS)
  const ring = new Int32Array(memory, CELLS * 4).subarray(0, -SPARE_WORDS)
  const lost = Atomics.exchange(cells, LOST, 0) >>> 0
  const head = Atomics.load(cells, HEAD)
  const tail = Atomics.load(cells, TAIL)
  const words = new Int32Array((head - tail) | 0)
  const start = tail & (ring.length - 1)
  const front = ring.subarray(start, start + words.length)
  words.set(front)
  words.set(ring.subarray(0, words.length - front.length), front.length)
  Atomics.store(cells, TAIL, head)
  return { words, lost }
}

/** Returns the cell with the time (CLOCK_MONOTONIC, nanoseconds) up to which the writer has run and published. */
export function heartbeatCell(memory: SharedArrayBuffer): BigInt64Array {
  return new BigInt64Array(memory, HEARTBEAT * 4, 1)
}
