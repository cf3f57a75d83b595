// A first-in, first-out queue of records in packet memory. Records lie one behind the other in chunks. The chunk that was
// freed last is used next, so the queue touches only as much memory as it has held at one time.
import type { PacketMemory } from './packet-memory.ts'

/** Holds several of the largest packets. */
export const CHUNK_BYTES = 260 * 1024
/** Each record follows a word with its length. */
const LENGTH_BYTES = 4

/** The memory of one or several queues. */
export class ChunkPool {
  /** Chunks that hold no record. */
  freeChunks: number
  readonly words: Uint32Array
  /** For each chunk in use: the chunk that follows it, and the offset behind its last record. */
  readonly next: Int32Array
  readonly end: Int32Array
  readonly #chunksAt: number
  /** A stack of the free chunks. */
  readonly #free: Int32Array

  /** Reserves at most `maxBytes`. */
  constructor(memory: PacketMemory, maxBytes: number) {
    const chunks = Math.floor(maxBytes / CHUNK_BYTES)
    this.freeChunks = chunks
    this.words = memory.words
    this.next = new Int32Array(chunks)
    this.end = new Int32Array(chunks)
    this.#chunksAt = memory.reserve(chunks * CHUNK_BYTES)
    this.#free = Int32Array.from({ length: chunks }, (_, chunk) => chunk)
  }

  /** The chunk that {@link take} would return. */
  get nextFree(): number {
    return this.#free[this.freeChunks - 1]!
  }

  take(): number {
    const chunk = this.nextFree
    this.freeChunks -= 1
    this.end[chunk] = this.startOf(chunk)
    return chunk
  }

  giveBack(chunk: number): void {
    this.#free[this.freeChunks] = chunk
    this.freeChunks += 1
  }

  startOf(chunk: number): number {
    return this.#chunksAt + chunk * CHUNK_BYTES
  }
}

export class RecordQueue {
  /** Records in the queue. */
  count = 0
  readonly #pool: ChunkPool
  #firstChunk = 0
  #lastChunk = 0
  /** Offset of the length of the oldest record. */
  #head = 0

  constructor(pool: ChunkPool) {
    this.#pool = pool
  }

  /** Offset of the oldest record, a multiple of four. */
  get firstAt(): number {
    return this.#head + LENGTH_BYTES
  }

  get firstLength(): number {
    return this.#pool.words[this.#head >> 2]! | 0
  }

  hasRoom(length: number): boolean {
    return this.#pool.freeChunks > 0 || this.#fits(storedBytes(length))
  }

  /** The offset that {@link push} would return. */
  nextAt(length: number): number {
    const pool = this.#pool
    if (this.#fits(storedBytes(length))) return pool.end[this.#lastChunk]! + LENGTH_BYTES
    return pool.startOf(pool.nextFree) + LENGTH_BYTES
  }

  /** Appends a record for which the queue {@link hasRoom}, and returns its offset for the caller to fill. */
  push(length: number): number {
    const { words, end } = this.#pool
    const bytes = storedBytes(length)
    if (!this.#fits(bytes)) this.#addChunk()
    const at = end[this.#lastChunk]!
    words[at >> 2] = length
    end[this.#lastChunk] = at + bytes
    this.count += 1
    return at + LENGTH_BYTES
  }

  /** Removes the oldest record. */
  shift(): void {
    const pool = this.#pool
    this.#head += storedBytes(this.firstLength)
    this.count -= 1
    if (this.#head < pool.end[this.#firstChunk]!) return
    pool.giveBack(this.#firstChunk)
    this.#beginAt(pool.next[this.#firstChunk]!)
  }

  #fits(bytes: number): boolean {
    return this.count > 0 && this.#pool.end[this.#lastChunk]! + bytes <= this.#pool.startOf(this.#lastChunk + 1)
  }

  #addChunk(): void {
    const chunk = this.#pool.take()
    if (this.count === 0) this.#beginAt(chunk)
    else this.#pool.next[this.#lastChunk] = chunk
    this.#lastChunk = chunk
  }

  #beginAt(chunk: number): void {
    this.#firstChunk = chunk
    this.#head = this.#pool.startOf(chunk)
  }
}

function storedBytes(length: number): number {
  return LENGTH_BYTES + ((length + 3) & ~3)
}
