// Narrows the search in a table's ranges to one or two of them, however many there are. The addresses between the lowest and
// the highest lease are divided into buckets of equal width, and the index holds the first range of each bucket (as the
// direct table of DXR: Zec, Rizzo, Mikuc 2012). A section of the table, in shared memory.
//
// Addresses count by their upper 64 bits, given as two words; the upper word of an IPv4 address is 0. Ranges that crowd
// one bucket cost a binary search over that bucket.

// Layout in words: the lowest and the highest address, two words each; the bounds of as many buckets as there are ranges.
const HEADER_WORDS = 4

/** Words of the section for that many ranges. */
export function indexWords(ranges: number): number {
  return HEADER_WORDS + ranges + 1
}

/** Encodes a section for ascending `starts` of `wordsEach` words (1 or 4), the first of which is address 0. */
export function encodeIndex(starts: Uint32Array, wordsEach: number): Uint32Array {
  const count = starts.length / wordsEach
  const upper = (range: number): number => (wordsEach === 1 ? 0 : starts[range * wordsEach]!)
  const lower = (range: number): number => (wordsEach === 1 ? starts[range]! : starts[range * wordsEach + 1]!)
  const words = new Uint32Array(indexWords(count))
  if (count > 1) words.set([upper(1), lower(1), upper(count - 1), lower(count - 1)])
  const index = new RangeIndex(words)
  const { bounds } = index
  for (let range = 0; range < count; range++) bounds[index.bucketOf(upper(range), lower(range)) + 1]! += 1
  for (let bucket = 0; bucket < count; bucket++) bounds[bucket + 1]! += bounds[bucket]!
  return words
}

/** A view on a section. */
export class RangeIndex {
  /** The ranges from `bounds[bucket]` to below `bounds[bucket + 1]` start in that bucket. */
  readonly bounds: Int32Array
  readonly #lowest: Uint32Array
  readonly #lastBucket: number
  readonly #bucketsPerAddress: number

  constructor(words: Uint32Array) {
    this.bounds = new Int32Array(words.buffer, words.byteOffset, words.length).subarray(HEADER_WORDS)
    this.#lowest = words.subarray(0, 2)
    this.#lastBucket = this.bounds.length - 2
    this.#bucketsPerAddress = this.#lastBucket / (this.#distanceTo(words[2]!, words[3]!) + 1)
  }

  /** The bucket of an address, whose words may be signed. Never lower for a higher address: rounding keeps the order. */
  bucketOf(upper: number, lower: number): number {
    const bucket = this.#distanceTo(upper, lower) * this.#bucketsPerAddress
    if (bucket <= 0) return 0
    return bucket < this.#lastBucket ? bucket | 0 : this.#lastBucket
  }

  #distanceTo(upper: number, lower: number): number {
    return ((upper >>> 0) - this.#lowest[0]!) * 2 ** 32 + ((lower >>> 0) - this.#lowest[1]!)
  }
}
