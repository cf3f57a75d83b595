// The memory that holds packets: one fixed, shared WebAssembly memory per worker. The kernel reads and writes it through
// the addresses in iovecs, WebAssembly functions (*.as.ts) work on it in place, and nothing on the hot path allocates.

import { compileKernels } from './kernels.ts'
import { CAN_SHARE_MEMORY } from './shared-memory.ts'

const PAGE_BYTES = 65536
/** A sum reads so much behind its region. */
const SPARE_BYTES = 16
/** `struct iovec` on LP64 (readv(2)): base address and length, 8 bytes each. */
export const IOVEC_BYTES = 16

/** Process address of the first byte of an array; 0 for the memory driver, which makes no system calls. */
export type AddressOf = (bytes: Uint8Array) => number

/** Offsets and lengths in bytes; see countIdenticalHeaders in identical-headers.as.ts. */
export type CountIdenticalHeaders = (
  at: number,
  stride: number,
  most: number,
  ipAt: number,
  ipBytes: number,
  headerBytes: number,
  length: number,
) => number

/** A function of segments.as.ts, which has its parameters. */
type Kernel = (...words: number[]) => void

/**
 * Memory within one 4 GiB range of addresses, so that an iovec base is one addition without carry. The probability of
 * crossing a 4 GiB boundary is about size / 4 GiB; another allocation then lies elsewhere.
 */
function allocate(sizeBytes: number, addressOf: AddressOf) {
  const pages = Math.ceil(sizeBytes / PAGE_BYTES)
  const rejected: WebAssembly.Memory[] = []
  while (rejected.length < 8) {
    const memory = new WebAssembly.Memory({ initial: pages, maximum: pages, shared: CAN_SHARE_MEMORY })
    const bytes = new Uint8Array(memory.buffer)
    const base = addressOf(bytes)
    if ((base >>> 0) + bytes.length <= 2 ** 32) return { memory, bytes, base }
    rejected.push(memory)
  }
  throw new Error('no packet memory below a 4 GiB boundary')
}

/** Lower offsets are never reserved, so that a zero offset in a structure is a visible mistake. The kernels keep a mask there. */
const FIRST_OFFSET = PAGE_BYTES / 16

export class PacketMemory {
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly words: Uint32Array
  /** Process address of byte 0: its lower and upper 32 bits. */
  readonly baseLow: number
  readonly baseHigh: number
  /**
   * One's-complement sum of `length` bytes at `at`, folded, in network byte order, not complemented (RFC 1071).
   */
  readonly sum: (at: number, length: number) => number
  /** Copies `length` bytes to a region that does not overlap them, and returns their {@link sum}. */
  readonly copyAndSum: (to: number, from: number, length: number) => number
  /** Copies a header to a region that does not overlap it. `copyWithin` is slow on shared memory. */
  readonly copy: (to: number, from: number, length: number) => void
  /** Copies whole packets, for which it is faster than {@link copy}. The regions may overlap. */
  readonly move: (to: number, from: number, length: number) => void
  /** Counts the frames behind the one at `at` with identical headers. */
  readonly countIdenticalHeaders: CountIdenticalHeaders
  /** Counts the packets behind the one at `at` that belong to its flow; see identical-headers.as.ts. */
  readonly countSameFlow: (at: number, stride: number, most: number, ipBytes: number) => number
  readonly buildSegments: Kernel
  readonly #spreadIovecs: Kernel
  #reserved = FIRST_OFFSET

  constructor(sizeBytes: number, addressOf: AddressOf = () => 0) {
    const { memory, bytes, base } = allocate(sizeBytes, addressOf)
    this.bytes = bytes
    this.view = new DataView(memory.buffer)
    this.words = new Uint32Array(memory.buffer)
    this.baseHigh = Math.floor(base / 2 ** 32)
    this.baseLow = base >>> 0
    const kernels = new WebAssembly.Instance(compileKernels(), { env: { memory } }).exports
    this.sum = kernels.sum as PacketMemory['sum']
    this.copyAndSum = kernels.copyAndSum as PacketMemory['copyAndSum']
    this.copy = kernels.copy as PacketMemory['copy']
    this.move = kernels.move as PacketMemory['move']
    this.countIdenticalHeaders = kernels.countIdenticalHeaders as CountIdenticalHeaders
    this.countSameFlow = kernels.countSameFlow as PacketMemory['countSameFlow']
    this.buildSegments = kernels.buildSegments as Kernel
    this.#spreadIovecs = kernels.spreadIovecs as Kernel
  }

  /** Reserves a region until {@link reset}, aligned to 64 bytes. @throws Error when the memory is too small */
  reserve(bytes: number): number {
    const at = this.#reserved
    this.#reserved = at + Math.ceil(bytes / 64) * 64
    if (this.#reserved + SPARE_BYTES > this.bytes.length)
      throw new Error(`packet memory of ${this.bytes.length} bytes is too small`)
    return at
  }

  /** Zeroes and frees all regions, for a new engine. Their previous owners must not run again. */
  reset(): void {
    // V8 fills shared memory element by element.
    this.words.fill(0, FIRST_OFFSET >> 2, this.#reserved >> 2)
    this.#reserved = FIRST_OFFSET
  }

  /** Process address of an offset; exact as a number, because user addresses stay below 2^48. */
  addressAt(at: number): number {
    return this.baseHigh * 2 ** 32 + this.baseLow + at
  }

  /** Writes entry `index` of the iovec array at `table`: `length` bytes at offset `at` of this memory. */
  setIovec(table: number, index: number, at: number, length: number): void {
    const word = (table >> 2) + index * 4
    this.words[word] = this.baseLow + at
    this.words[word + 1] = this.baseHigh
    this.words[word + 2] = length
    this.words[word + 3] = 0
  }

  /** Writes `count` entries from `index` on, for regions that begin at `at` and follow every `stride` bytes. */
  setIovecs(table: number, index: number, count: number, at: number, stride: number, length: number): void {
    this.#spreadIovecs(table + index * IOVEC_BYTES, count, this.baseHigh, (this.baseLow + at) | 0, stride, length)
  }

  /** Offset in this memory that an iovec points to. */
  iovecAt(table: number, index: number): number {
    return (this.words[(table >> 2) + index * 4] ?? 0) - this.baseLow
  }

  iovecLength(table: number, index: number): number {
    return this.words[(table >> 2) + index * 4 + 2] ?? 0
  }

  /** Extends an iovec by the `more` bytes behind it. */
  growIovec(table: number, index: number, more: number): void {
    const word = (table >> 2) + index * 4 + 2
    this.words[word] = (this.words[word] ?? 0) + more
  }
}

/** Folds a sum of 16-bit words (below 2^32) to 16 bits, carries added back in (RFC 1071). */
export function fold(sum: number): number {
  const once = (sum & 0xffff) + (sum >>> 16)
  return (once & 0xffff) + (once >>> 16)
}

/** The checksum of a sum of words: its complement. */
export function complement(sum: number): number {
  return ~fold(sum) & 0xffff
}

/** The checksum of UDP, where zero means that there is none: 0xffff replaces it (RFC 768). */
export function complementUdp(sum: number): number {
  const checksum = ~fold(sum) & 0xffff
  return checksum === 0 ? 0xffff : checksum
}
