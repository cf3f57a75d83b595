// Memory for waiting packets, which are freed in any order. It is a buddy allocator, like that of Linux's pages: a block is halved
// until it just fits, and two free halves are joined again. The piece that was freed last is used next, so the pool touches
// only as much memory as it has held at one time.
import type { PacketMemory } from './packet-memory.ts'

/** A piece of the order n has 2^n units. */
const UNIT_BYTES = 264
const BLOCK_ORDER = 8
/** The largest piece. It holds any packet, and a small header. */
export const BLOCK_BYTES = UNIT_BYTES << BLOCK_ORDER
const NONE = -1

export class BlockPool {
  readonly blocks: number
  /** The blocks of which no part is in use. */
  freeBlocks = 0
  /** The sum of the pieces in use. */
  usedBytes = 0
  readonly #at: number
  /** For each order: the first unit of the piece that heads its free list. */
  readonly #firstFree = new Int32Array(BLOCK_ORDER + 1).fill(NONE)
  /** For the first unit of each free piece: its order plus one, and its neighbours in the free list. */
  readonly #freeOrder: Uint8Array
  readonly #next: Int32Array
  readonly #previous: Int32Array

  /** Reserves at most `maxBytes`. */
  constructor(memory: PacketMemory, maxBytes: number) {
    this.blocks = Math.floor(maxBytes / BLOCK_BYTES)
    this.#at = memory.reserve(this.blocks * BLOCK_BYTES)
    const units = this.blocks << BLOCK_ORDER
    this.#freeOrder = new Uint8Array(units)
    this.#next = new Int32Array(units)
    this.#previous = new Int32Array(units)
    for (let block = 0; block < this.blocks; block++) this.#link(block << BLOCK_ORDER, BLOCK_ORDER)
  }

  /** The offset of a free block, of which there must be one. The next {@link take} of more than half a block returns it. */
  get nextBlockAt(): number {
    return this.#at + this.#firstFree[BLOCK_ORDER]! * UNIT_BYTES
  }

  /** Returns the offset of a piece of at least `bytes`, a multiple of 8. A block must be free. */
  take(bytes: number): number {
    const wanted = orderOf(bytes)
    let order = wanted
    while (order < BLOCK_ORDER && this.#firstFree[order] === NONE) order += 1
    const unit = this.#firstFree[order]!
    this.#unlink(unit, order)
    for (let half = order - 1; half >= wanted; half--) this.#link(unit + (1 << half), half)
    this.usedBytes += UNIT_BYTES << wanted
    return this.#at + unit * UNIT_BYTES
  }

  /** Frees a piece that was taken for `bytes`. Its content stays until the next {@link take}. */
  giveBack(at: number, bytes: number): void {
    let unit = ((at - this.#at) / UNIT_BYTES) | 0
    let order = orderOf(bytes)
    this.usedBytes -= UNIT_BYTES << order
    while (order < BLOCK_ORDER && this.#freeOrder[unit ^ (1 << order)] === order + 1) {
      this.#unlink(unit ^ (1 << order), order)
      unit &= ~(1 << order)
      order += 1
    }
    this.#link(unit, order)
  }

  #link(unit: number, order: number): void {
    const next = this.#firstFree[order]!
    this.#freeOrder[unit] = order + 1
    this.#next[unit] = next
    this.#previous[unit] = NONE
    if (next !== NONE) this.#previous[next] = unit
    this.#firstFree[order] = unit
    if (order === BLOCK_ORDER) this.freeBlocks += 1
  }

  #unlink(unit: number, order: number): void {
    const next = this.#next[unit]!
    const previous = this.#previous[unit]!
    this.#freeOrder[unit] = 0
    if (next !== NONE) this.#previous[next] = previous
    if (previous === NONE) this.#firstFree[order] = next
    else this.#next[previous] = next
    if (order === BLOCK_ORDER) this.freeBlocks -= 1
  }
}

function orderOf(bytes: number): number {
  return 32 - Math.clz32(((bytes - 1) / UNIT_BYTES) | 0)
}
