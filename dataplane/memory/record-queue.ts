// A first-in, first-out queue of records in packet memory. Records lie one behind the other in chunks. The chunk that was
// freed last is used next, so the queue touches only as much memory as it has held at one time.
import type { PacketMemory } from './packet-memory.ts'

/** Holds several of the largest packets. */
export const CHUNK_BYTES = 260 * 1024
/** Each record follows a word with its length. */
const LENGTH_BYTES = 4

export class RecordQueue {
  /** Records in the queue. */
  count = 0
  /** Chunks that hold no record. */
  freeChunks: number
  readonly #words: Uint32Array
  readonly #chunksAt: number
  /** A stack of the free chunks. */
  readonly #free: Int32Array
  /** For each chunk in use: the chunk that follows it, and the offset behind its last record. */
  readonly #next: Int32Array
  readonly #end: Int32Array
  #firstChunk = 0
  #lastChunk = 0
  /** Offset of the length of the oldest record. */
  #head = 0

  /** Reserves at most `maxBytes`. */
  constructor(memory: PacketMemory, maxBytes: number) {
    const chunks = Math.floor(maxBytes / CHUNK_BYTES)
    this.freeChunks = chunks
    this.#words = memory.words
    this.#chunksAt = memory.reserve(chunks * CHUNK_BYTES)
    this.#free = Int32Array.from({ length: chunks }, (_, chunk) => chunk)
    this.#next = new Int32Array(chunks)
    this.#end = new Int32Array(chunks)
  }

  /** Offset of the oldest record, a multiple of four. */
  get firstAt(): number {
    return this.#head + LENGTH_BYTES
  }

  get firstLength(): number {
    return this.#words[this.#head >> 2]! | 0
  }

  /** The offset that {@link push} would return. */
  nextAt(length: number): number {
    if (this.#fits(storedBytes(length))) return this.#end[this.#lastChunk]! + LENGTH_BYTES
    return this.#startOf(this.#free[this.freeChunks - 1]!) + LENGTH_BYTES
  }

  /** Appends a record, and returns its offset for the caller to fill. It may need one of the {@link freeChunks}. */
  push(length: number): number {
    const bytes = storedBytes(length)
    if (!this.#fits(bytes)) this.#addChunk()
    const at = this.#end[this.#lastChunk]!
    this.#words[at >> 2] = length
    this.#end[this.#lastChunk] = at + bytes
    this.count += 1
    return at + LENGTH_BYTES
  }

  /** Removes the oldest record. */
  shift(): void {
    this.#head += storedBytes(this.firstLength)
    this.count -= 1
    if (this.#head < this.#end[this.#firstChunk]!) return
    this.#free[this.freeChunks] = this.#firstChunk
    this.freeChunks += 1
    this.#beginAt(this.#next[this.#firstChunk]!)
  }

  #fits(bytes: number): boolean {
    return this.count > 0 && this.#end[this.#lastChunk]! + bytes <= this.#startOf(this.#lastChunk + 1)
  }

  #addChunk(): void {
    this.freeChunks -= 1
    const chunk = this.#free[this.freeChunks]!
    this.#end[chunk] = this.#startOf(chunk)
    if (this.count === 0) this.#beginAt(chunk)
    else this.#next[this.#lastChunk] = chunk
    this.#lastChunk = chunk
  }

  #beginAt(chunk: number): void {
    this.#firstChunk = chunk
    this.#head = this.#startOf(chunk)
  }

  #startOf(chunk: number): number {
    return this.#chunksAt + chunk * CHUNK_BYTES
  }
}

function storedBytes(length: number): number {
  return LENGTH_BYTES + ((length + 3) & ~3)
}
