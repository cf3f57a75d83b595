// IPv6 addresses as 32-bit words in shared memory, and the search in sorted words: shared by the sections of a table.

/** Words of an IPv6 address. */
export const IPV6_WORDS = 4

/** An unsigned 128-bit number as four words, most significant first. */
export function wordsOfIpv6(address: bigint): number[] {
  return [96n, 64n, 32n, 0n].map((shift) => Number((address >> shift) & 0xffff_ffffn))
}

/** The four words from `at` on as one unsigned number. */
export function ipv6FromWords(words: Uint32Array, at: number): bigint {
  let address = 0n
  for (let word = 0; word < IPV6_WORDS; word++) address = (address << 32n) | BigInt(words[at + word]!)
  return address
}

/** Index of the last element from `from` to below `to` that is ≤ `value` (signed or not), else `from` − 1. */
export function lastAtMost(ascending: Uint32Array, value: number, from = 0, to = ascending.length): number {
  let low = from
  let high = to
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ascending[middle]! <= value >>> 0) low = middle + 1
    else high = middle
  }
  return low - 1
}

/** As {@link lastAtMost}, for addresses of four words and the 16 bytes at `at`. */
export function lastIpv6AtMost(ascending: Uint32Array, view: DataView, at: number, from: number, to: number): number {
  let low = from
  let high = to
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isAtMost(ascending, middle * IPV6_WORDS, view, at)) low = middle + 1
    else high = middle
  }
  return low - 1
}

/** Returns whether the four words at `index` are at most the 16 bytes at `at`, both as unsigned 128-bit numbers. */
function isAtMost(starts: Uint32Array, index: number, view: DataView, at: number): boolean {
  for (let word = 0; word < IPV6_WORDS; word++) {
    const start = starts[index + word]!
    const wanted = view.getUint32(at + word * 4)
    if (start !== wanted) return start < wanted
  }
  return true
}

/** Writes the parts one behind the other into memory of their size. */
export function joinWords(
  parts: readonly ArrayLike<number>[],
  allocate = (words: number): Uint32Array => new Uint32Array(words),
): Uint32Array {
  const words = allocate(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    words.set(part, at)
    at += part.length
  }
  return words
}
