// Longest-prefix match from an address of either family to a number, by a plain binary search. It serves the lookups that
// few packets need; the forwarding table has an index for its own. A section of words, which may lie in shared memory.
import type { Prefix } from '../wire/prefix.ts'
import { addressRanges } from './address-ranges.ts'
import { IPV6_WORDS, joinWords, lastAtMost, lastIpv6AtMost, wordsOfIpv6 } from './address-words.ts'

// Layout in words: the number of ranges of each family; IPv4 starts and owners; IPv6 starts and owners.
const HEADER_WORDS = 2

/** Encodes a section. Of two owners of one prefix the later one wins. */
export function encodePrefixMap(prefixes: readonly Prefix[], owners: readonly number[]): Uint32Array {
  const { ipv4, ipv6 } = addressRanges(prefixes, owners)
  const header = [ipv4.starts.length, ipv6.starts.length]
  return joinWords([header, ipv4.starts, ipv4.owners, ipv6.starts.flatMap(wordsOfIpv6), ipv6.owners])
}

/** A view on the section that these words begin with. Reads only; safe on any thread. */
export class PrefixMap {
  /** Length of the section. */
  readonly words: number
  readonly #ipv4Starts: Uint32Array
  readonly #ipv4Owners: Int32Array
  readonly #ipv6Starts: Uint32Array
  readonly #ipv6Owners: Int32Array

  constructor(words: Uint32Array) {
    const signed = new Int32Array(words.buffer, words.byteOffset, words.length)
    const ipv4OwnersAt = HEADER_WORDS + words[0]!
    const ipv6At = ipv4OwnersAt + words[0]!
    const ipv6OwnersAt = ipv6At + words[1]! * IPV6_WORDS
    this.words = ipv6OwnersAt + words[1]!
    this.#ipv4Starts = words.subarray(HEADER_WORDS, ipv4OwnersAt)
    this.#ipv4Owners = signed.subarray(ipv4OwnersAt, ipv6At)
    this.#ipv6Starts = words.subarray(ipv6At, ipv6OwnersAt)
    this.#ipv6Owners = signed.subarray(ipv6OwnersAt, this.words)
  }

  /** Returns the owner of the address of that IP version at `at`, or `NO_OWNER`. */
  ownerOf(view: DataView, version: number, at: number): number {
    if (version === 4) return this.#ipv4Owners[lastAtMost(this.#ipv4Starts, view.getInt32(at))]!
    return this.#ipv6Owners[lastIpv6AtMost(this.#ipv6Starts, view, at, 0, this.#ipv6Owners.length)]!
  }
}
