// The forwarding table: overlay address → remote VTEP, longest prefix first. Immutable, encoded into shared memory,
// built by a pure function from entries and handed to the workers whole. One row fuses the kernel's three tables:
// route (prefix), neighbour (VTEP MAC) and FDB (underlay address).
//
// Lookups are binary searches over ranges (address-ranges.ts), one list per family, narrowed by an index (range-index.ts).
// Entries hold peer IDs (peer-ids.ts); over IPv6 the table also holds the addresses behind them.
//
// A multibit trie would need a second layout for IPv6, and up to 64 KiB for each /16. The main thread builds each table, so a
// worker never pauses for that.
import { sharedMemory } from '../memory/shared-memory.ts'
import { formatAddress } from '../wire/address.ts'
import { formatPrefix, type Prefix } from '../wire/prefix.ts'
import { addressRanges, isIpv4, NO_OWNER } from './address-ranges.ts'
import { IPV6_WORDS, ipv6FromWords, joinWords, lastAtMost, lastIpv6AtMost, wordsOfIpv6 } from './address-words.ts'
import { Admissions, encodeAdmissions } from './admissions.ts'
import { PeerIds } from './peer-ids.ts'
import { encodeIndex, indexWords, RangeIndex } from './range-index.ts'
import { type ForwardingEntry, NO_ADDITIONS, type UnderlayAddress, USERSPACE_MAC_OCTET } from './remote-vtep.ts'
import { encodePeers, TablePeers } from './table-peers.ts'

/** Returned by lookups when no entry covers the address. */
export const NO_ENTRY = NO_OWNER

// Layout in 32-bit words: header; entries; IPv4 ranges (starts, owners); IPv6 ranges (starts of four words, owners);
// the index of each family; admissions (admissions.ts); peers (table-peers.ts).
// An entry: family, prefix in four words, prefix length, then the VTEP.
const MAGIC = 0x464c4e54
const HEADER_WORDS = 6
const ENTRY_WORDS = 11
const FAMILY = 0
const PREFIX = 1
const PREFIX_LENGTH = 5
const PEER = 6
const PORT = 7
const MAC_HIGH = 8
const MAC_LOW = 9
const VNI = 10

/**
 * Encodes entries into a table of that generation. The order of entries matters only for two entries of one prefix: the
 * later one wins. Underlay addresses are all of one family; `peerIds` must be the same for all tables of an engine. 100,000
 * entries take about 0.1 s and 6 MB.
 */
export function encodeForwardingTable(
  leased: readonly ForwardingEntry[],
  generation: number,
  peerIds = new PeerIds(),
  additions = NO_ADDITIONS,
): SharedArrayBuffer {
  const entries = leased.concat(additions.routes)
  const { unrouted } = additions
  const prefixes = unrouted.concat(entries.map(({ prefix }) => prefix))
  const owners = prefixes.map((_, index) => (index < unrouted.length ? NO_ENTRY : index - unrouted.length))
  const { ipv4, ipv6 } = addressRanges(prefixes, owners)
  const ipv4Starts = new Uint32Array(ipv4.starts)
  const ipv6Starts = new Uint32Array(ipv6.starts.flatMap(wordsOfIpv6))
  const peers = encodePeers(new Set(entries.map((entry) => entry.vtep.underlayAddress)), peerIds)
  const sections = [
    [MAGIC, generation, entries.length, ipv4.starts.length, ipv6.starts.length, leased.length],
    encodeEntries(entries, peerIds),
    ipv4Starts,
    ipv4.owners,
    ipv6Starts,
    ipv6.owners,
    encodeIndex(ipv4Starts, 1),
    encodeIndex(ipv6Starts, IPV6_WORDS),
    encodeAdmissions(additions, entries),
    peers,
  ]
  return joinWords(sections, (words) => new Uint32Array(sharedMemory(words * 4))).buffer as SharedArrayBuffer
}

function encodeEntries(entries: readonly ForwardingEntry[], peerIds: PeerIds): Uint32Array {
  const words = new Uint32Array(entries.length * ENTRY_WORDS)
  for (let index = 0; index < entries.length; index++) writeEntry(words, index * ENTRY_WORDS, entries[index]!, peerIds)
  return words
}

/** Word by word: an array for each of ten thousand entries would dominate the time. */
function writeEntry(table: Uint32Array, at: number, { prefix, vtep }: ForwardingEntry, peerIds: PeerIds): void {
  if (isIpv4(prefix)) {
    table[at + FAMILY] = 4
    table[at + PREFIX] = prefix.address
  } else {
    table[at + FAMILY] = 6
    table.set(wordsOfIpv6(prefix.address), at + PREFIX)
  }
  table[at + PREFIX_LENGTH] = prefix.length
  table[at + PEER] = peerIds.of(vtep.underlayAddress)
  table[at + PORT] = vtep.port
  table[at + MAC_HIGH] = Math.floor(vtep.mac / 2 ** 32)
  table[at + MAC_LOW] = vtep.mac >>> 0
  table[at + VNI] = vtep.vni
}

/** A view on an encoded table. Reads only; safe on any thread. */
export class ForwardingTable {
  readonly generation: number
  readonly size: number
  /** Number of entries for subnets of leases; the entries of routes follow them. */
  readonly leased: number
  readonly #words: Uint32Array
  /**
   * The same words, signed: an unsigned number above 2^31 would be boxed for each packet.
   */
  readonly #signed: Int32Array
  readonly #ipv4Starts: Uint32Array
  readonly #ipv4Owners: Int32Array
  readonly #ipv6Starts: Uint32Array
  readonly #ipv6Owners: Int32Array
  readonly #ipv4Index: RangeIndex
  readonly #ipv6Index: RangeIndex
  readonly admissions: Admissions
  readonly peers: TablePeers
  /** The last IPv4 address that was looked up, with a sign, and its entry. */
  #lastAddress = 0
  #lastEntry = NO_ENTRY

  /** @throws Error when the buffer is not an encoded table */
  constructor(buffer: SharedArrayBuffer) {
    const words = new Uint32Array(buffer)
    if (words[0] !== MAGIC) throw new Error('not a forwarding table')
    this.generation = words[1]!
    this.size = words[2]!
    this.leased = words[5]!
    const ipv4Count = words[3]!
    const ipv6Count = words[4]!
    const startsAt = HEADER_WORDS + this.size * ENTRY_WORDS
    const ipv6At = startsAt + ipv4Count * 2
    const ipv4IndexAt = ipv6At + ipv6Count * (IPV6_WORDS + 1)
    const ipv6IndexAt = ipv4IndexAt + indexWords(ipv4Count)
    const admissionsAt = ipv6IndexAt + indexWords(ipv6Count)
    this.#words = words
    this.#signed = new Int32Array(buffer)
    this.#ipv4Starts = words.subarray(startsAt, startsAt + ipv4Count)
    this.#ipv4Owners = new Int32Array(buffer, (startsAt + ipv4Count) * 4, ipv4Count)
    this.#ipv6Starts = words.subarray(ipv6At, ipv6At + ipv6Count * IPV6_WORDS)
    this.#ipv6Owners = new Int32Array(buffer, (ipv6At + ipv6Count * IPV6_WORDS) * 4, ipv6Count)
    this.#ipv4Index = new RangeIndex(words.subarray(ipv4IndexAt, ipv6IndexAt))
    this.#ipv6Index = new RangeIndex(words.subarray(ipv6IndexAt, admissionsAt))
    this.admissions = new Admissions(words.subarray(admissionsAt))
    this.peers = new TablePeers(words.subarray(admissionsAt + this.admissions.words))
    this.#lastEntry = this.#search(0)
  }

  /**
   * Index of the entry with the longest prefix that covers the IPv4 address, or {@link NO_ENTRY}. The address may be
   * given as a signed or an unsigned number.
   */
  lookup(address: number): number {
    if ((address | 0) !== this.#lastAddress) {
      this.#lastAddress = address | 0
      this.#lastEntry = this.#search(address)
    }
    return this.#lastEntry
  }

  #search(address: number): number {
    const { bounds } = this.#ipv4Index
    const bucket = this.#ipv4Index.bucketOf(0, address)
    return this.#ipv4Owners[lastAtMost(this.#ipv4Starts, address, bounds[bucket]!, bounds[bucket + 1]!)]!
  }

  /** As {@link lookup}, for the IPv6 address at `at`. */
  lookupIpv6(view: DataView, at: number): number {
    const { bounds } = this.#ipv6Index
    const bucket = this.#ipv6Index.bucketOf(view.getInt32(at), view.getInt32(at + Int32Array.BYTES_PER_ELEMENT))
    return this.#ipv6Owners[lastIpv6AtMost(this.#ipv6Starts, view, at, bounds[bucket]!, bounds[bucket + 1]!)]!
  }

  /** Signed peer ID of an entry. */
  peer(entry: number): number {
    return this.#signed[HEADER_WORDS + entry * ENTRY_WORDS + PEER]!
  }

  port(entry: number): number {
    return this.#words[HEADER_WORDS + entry * ENTRY_WORDS + PORT]!
  }

  /** Upper 16 bits of the VTEP MAC. */
  macHigh(entry: number): number {
    return this.#words[HEADER_WORDS + entry * ENTRY_WORDS + MAC_HIGH]!
  }

  /** Lower 32 bits of the VTEP MAC, signed. */
  macLow(entry: number): number {
    return this.#signed[HEADER_WORDS + entry * ENTRY_WORDS + MAC_LOW]!
  }

  /** Returns whether the peer probably has a userspace dataplane; see USERSPACE_MAC_OCTET. */
  isUserspacePeer(entry: number): boolean {
    return this.macHigh(entry) >> 8 === USERSPACE_MAC_OCTET
  }

  vni(entry: number): number {
    return this.#words[HEADER_WORDS + entry * ENTRY_WORDS + VNI]!
  }

  /** Underlay address of an entry. Allocates: off the hot path. */
  underlayAddress(entry: number): UnderlayAddress {
    return this.peers.address(this.peers.indexOf(this.peer(entry)))
  }

  /** The entry as an object. Allocates: off the hot path. */
  entry(index: number): ForwardingEntry {
    return copiedEntry(this.#words, HEADER_WORDS + index * ENTRY_WORDS, this.underlayAddress(index))
  }

  /** Copies the 11 words of an entry to `target` from index `at` on, for {@link copiedEntry}. Allocates nothing. */
  copyEntry(index: number, target: Int32Array, at: number): void {
    const from = HEADER_WORDS + index * ENTRY_WORDS
    for (let word = 0; word < ENTRY_WORDS; word++) target[at + word] = this.#signed[from + word]!
  }

  entries(): ForwardingEntry[] {
    return Array.from({ length: this.size }, (_, index) => this.entry(index))
  }
}

/** The entry whose words start at index `at`; they hold the peer's ID in place of its address. */
export function copiedEntry(words: Uint32Array, at: number, underlayAddress: UnderlayAddress): ForwardingEntry {
  const length = words[at + PREFIX_LENGTH]!
  const isIpv6 = words[at + FAMILY] !== 4
  const prefix: Prefix = isIpv6
    ? { address: ipv6FromWords(words, at + PREFIX), length }
    : { address: words[at + PREFIX]!, length }
  const mac = words[at + MAC_HIGH]! * 2 ** 32 + words[at + MAC_LOW]!
  return { prefix, vtep: { underlayAddress, port: words[at + PORT]!, mac, vni: words[at + VNI]! } }
}

/** An entry as text: `10.244.2.0/24 → 192.168.5.12`. */
export function formatEntry({ prefix, vtep }: ForwardingEntry): string {
  return `${formatPrefix(prefix)} → ${formatAddress(vtep.underlayAddress)}`
}
