// What the source check admits besides packets between the subnets of leases: further inner sources of a peer, and inner
// destinations behind this node. A section of the forwarding table, in shared memory.
//
// Several peers may send from one address, as two gateways to one range do. So each source is a row that links to the next
// row around it, and a lookup follows these links from the longest prefix outwards.
import { containsPrefix } from '../wire/prefix.ts'
import { byPrefix, NO_OWNER } from './address-ranges.ts'
import { joinWords } from './address-words.ts'
import { encodePrefixMap, PrefixMap } from './prefix-map.ts'
import type { AdmittedSource, ForwardingEntry, TableAdditions, UnderlayAddress } from './remote-vtep.ts'

// Layout in words: the map of destinations; the map from sources to rows; the number of rows; the rows.
const ROW_WORDS = 3
/** Index of a forwarding entry of the peer; `NO_OWNER` in a row that admits no peer. */
const ENTRY = 0
const PREFIX_LENGTH = 1
const NEXT_ROW = 2
const ADMITTED = 1

/** Encodes a section. A source of a peer without an entry is left out. */
export function encodeAdmissions(
  { sources, destinations }: Pick<TableAdditions, 'sources' | 'destinations'>,
  entries: readonly ForwardingEntry[],
): Uint32Array {
  const entryOf = entriesByPeer(sources.length > 0 ? entries : [])
  const sorted = sources.filter(({ peer }) => peer === null || entryOf.has(keyOf(peer))).sort(outermostFirst)
  const ofDestinations = encodePrefixMap(
    destinations.map(({ prefix }) => prefix),
    destinations.map(({ isAdmitted }) => (isAdmitted ? ADMITTED : NO_OWNER)),
  )
  const ofSources = encodePrefixMap(
    sorted.map(({ prefix }) => prefix),
    sorted.map((_, row) => row),
  )
  return joinWords([ofDestinations, ofSources, encodeRows(sorted, entryOf)])
}

/** V8 hashes a signed 32-bit number far faster than a larger one. */
function keyOf(address: UnderlayAddress): UnderlayAddress {
  return typeof address === 'number' ? address | 0 : address
}

/** Returns the index of an entry for the key of each peer. */
function entriesByPeer(entries: readonly ForwardingEntry[]): Map<UnderlayAddress, number> {
  const entryOf = new Map<UnderlayAddress, number>()
  for (let index = 0; index < entries.length; index++) entryOf.set(keyOf(entries[index]!.vtep.underlayAddress), index)
  return entryOf
}

function encodeRows(sorted: readonly AdmittedSource[], entryOf: ReadonlyMap<UnderlayAddress, number>): Uint32Array {
  const rows = new Uint32Array(1 + sorted.length * ROW_WORDS)
  rows[0] = sorted.length
  const around: number[] = []
  for (let row = 0; row < sorted.length; row++) {
    const { prefix, peer } = sorted[row]!
    while (around.length > 0 && !containsPrefix(sorted[around.at(-1)!]!.prefix, prefix)) around.pop()
    const at = 1 + row * ROW_WORDS
    rows[at + ENTRY] = peer === null ? NO_OWNER : entryOf.get(keyOf(peer))!
    rows[at + PREFIX_LENGTH] = prefix.length
    rows[at + NEXT_ROW] = peer === null ? NO_OWNER : (around.at(-1) ?? NO_OWNER)
    around.push(row)
  }
  return rows
}

/** Of rows with one prefix, the one without a peer is the outermost: it must not hide the other rows. */
function outermostFirst(a: AdmittedSource, b: AdmittedSource): number {
  return byPrefix(a.prefix, b.prefix) || Number(a.peer !== null) - Number(b.peer !== null)
}

/** A view on the section that these words begin with. Reads only; safe on any thread. */
export class Admissions {
  /** Length of the section. */
  readonly words: number
  readonly #destinations: PrefixMap
  readonly #sources: PrefixMap
  readonly #rows: Int32Array

  constructor(words: Uint32Array) {
    this.#destinations = new PrefixMap(words)
    this.#sources = new PrefixMap(words.subarray(this.#destinations.words))
    const countAt = this.#destinations.words + this.#sources.words
    this.words = countAt + 1 + words[countAt]! * ROW_WORDS
    this.#rows = new Int32Array(words.buffer, words.byteOffset, words.length).subarray(countAt + 1, this.words)
  }

  /** Returns whether peers may send to the address of that IP version at `at`. */
  admitsDestination(view: DataView, version: number, at: number): boolean {
    return this.#destinations.ownerOf(view, version, at) === ADMITTED
  }

  /** Returns the row with the longest prefix around the source at `at`, or `NO_OWNER`. */
  firstRow(view: DataView, version: number, at: number): number {
    return this.#sources.ownerOf(view, version, at)
  }

  /** Returns the next row whose prefix contains that of this row, or `NO_OWNER`. */
  nextRow(row: number): number {
    return this.#rows[row * ROW_WORDS + NEXT_ROW]!
  }

  /** Returns a forwarding entry of the peer that the row admits, or `NO_OWNER`. */
  entry(row: number): number {
    return this.#rows[row * ROW_WORDS + ENTRY]!
  }

  prefixLength(row: number): number {
    return this.#rows[row * ROW_WORDS + PREFIX_LENGTH]!
  }
}
