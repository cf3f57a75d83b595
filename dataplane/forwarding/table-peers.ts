// The peers of a forwarding table, found by ID outbound and by address inbound. A section of the table, in shared memory.
// An IPv4 address is its own ID; for IPv6 the section holds the addresses and a hash table of them, which is built when
// the table is encoded, so that no packet waits for it.
import { NO_OWNER } from './address-ranges.ts'
import { IPV6_WORDS, ipv6FromWords, lastAtMost, wordsOfIpv6 } from './address-words.ts'
import type { PeerIds } from './peer-ids.ts'
import type { UnderlayAddress } from './remote-vtep.ts'

// Layout in words: slots of the hash table (0 for IPv4), peers, IDs ascending; then for IPv6 the addresses in the same order
// and the slots, each an index plus 1, or 0 when empty.
const HEADER_WORDS = 2
/** Slots for each peer: a lookup takes one probe, seldom two. */
const SLOTS_PER_PEER = 2
const LEAST_SLOTS = 8
/** Fibonacci hashing: 2^32 divided by the golden ratio. */
const GOLDEN = 0x9e3779b1

/** Encodes a section. @throws Error when the addresses are of both families */
export function encodePeers(addresses: ReadonlySet<UnderlayAddress>, peerIds: PeerIds): Uint32Array {
  const [first] = addresses
  return typeof first === 'bigint' ? encodeIpv6(addresses, peerIds) : encodeIpv4(addresses)
}

function encodeIpv4(addresses: ReadonlySet<UnderlayAddress>): Uint32Array {
  const words = new Uint32Array(HEADER_WORDS + addresses.size)
  words.set([0, addresses.size])
  let at = HEADER_WORDS
  for (const address of addresses) {
    if (typeof address === 'bigint') throw bothFamilies()
    words[at++] = address
  }
  words.subarray(HEADER_WORDS).sort()
  return words
}

function bothFamilies(): Error {
  return new Error('underlay addresses of both families')
}

function encodeIpv6(addresses: ReadonlySet<UnderlayAddress>, peerIds: PeerIds): Uint32Array {
  const peers = [...addresses].map((address) => ({ address, id: peerIds.of(address) }))
  peers.sort((a, b) => a.id - b.id)
  const addressWords = peers.flatMap(({ address }) => (typeof address === 'bigint' ? wordsOfIpv6(address) : []))
  if (addressWords.length !== peers.length * IPV6_WORDS) throw bothFamilies()
  const slots = slotsFor(peers.length)
  const words = new Uint32Array(HEADER_WORDS + peers.length + addressWords.length + slots)
  words.set([slots, peers.length])
  for (const [index, { id }] of peers.entries()) words[HEADER_WORDS + index] = id
  words.set(addressWords, HEADER_WORDS + peers.length)
  fillSlots(words.subarray(words.length - slots), addressWords)
  return words
}

/** A power of two. */
function slotsFor(peers: number): number {
  let slots = LEAST_SLOTS
  while (slots < peers * SLOTS_PER_PEER) slots *= 2
  return slots
}

function fillSlots(slots: Uint32Array, addressWords: readonly number[]): void {
  for (let index = 0; index * IPV6_WORDS < addressWords.length; index++) {
    let mixed = 0
    for (let word = 0; word < IPV6_WORDS; word++) mixed = mix(mixed, addressWords[index * IPV6_WORDS + word]!)
    let slot = slotOf(mixed, slots.length)
    while (slots[slot] !== 0) slot = (slot + 1) & (slots.length - 1)
    slots[slot] = index + 1
  }
}

function mix(mixed: number, word: number): number {
  return Math.imul(mixed ^ word, GOLDEN)
}

/** The upper bits of a product depend on all bits of its factors. */
function slotOf(mixed: number, slots: number): number {
  return (mixed ^ (mixed >>> 15)) & (slots - 1)
}

/** A view on the section that these words begin with. Reads only; safe on any thread. */
export class TablePeers {
  readonly count: number
  readonly #peerIds: Uint32Array
  readonly #addresses: Uint32Array
  readonly #slots: Uint32Array

  constructor(words: Uint32Array) {
    const slots = words[0]!
    const count = words[1]!
    const addressesAt = HEADER_WORDS + count
    const slotsAt = addressesAt + (slots > 0 ? count * IPV6_WORDS : 0)
    this.count = count
    this.#peerIds = words.subarray(HEADER_WORDS, addressesAt)
    this.#addresses = words.subarray(addressesAt, slotsAt)
    this.#slots = words.subarray(slotsAt, slotsAt + slots)
  }

  /** Index of the peer with that ID, signed or unsigned, else {@link NO_OWNER}. */
  indexOf(peer: number): number {
    const wanted = peer >>> 0
    const index = lastAtMost(this.#peerIds, wanted)
    return index >= 0 && this.#peerIds[index] === wanted ? index : NO_OWNER
  }

  /** Index of the peer with the IPv6 address at `at`, else {@link NO_OWNER}. */
  indexOfIpv6(view: DataView, at: number): number {
    const slots = this.#slots
    if (slots.length === 0) return NO_OWNER
    let mixed = 0
    for (let word = 0; word < IPV6_WORDS; word++) mixed = mix(mixed, view.getInt32(at + word * 4))
    for (let slot = slotOf(mixed, slots.length); ; slot = (slot + 1) & (slots.length - 1)) {
      const index = slots[slot]! - 1
      if (index < 0) return NO_OWNER
      if (this.#isAt(index * IPV6_WORDS, view, at)) return index
    }
  }

  /** Returns whether a peer has that address. Allocates: off the hot path. */
  has(address: UnderlayAddress): boolean {
    if (typeof address === 'number') return this.#slots.length === 0 && this.indexOf(address) !== NO_OWNER
    const view = new DataView(new ArrayBuffer(IPV6_WORDS * 4))
    for (const [word, value] of wordsOfIpv6(address).entries()) view.setUint32(word * 4, value)
    return this.indexOfIpv6(view, 0) !== NO_OWNER
  }

  #isAt(words: number, view: DataView, at: number): boolean {
    for (let word = 0; word < IPV6_WORDS; word++) {
      if ((this.#addresses[words + word]! | 0) !== view.getInt32(at + word * 4)) return false
    }
    return true
  }

  /** Writes the IPv6 address of that peer to the 16 bytes at `at`. */
  writeIpv6(index: number, view: DataView, at: number): void {
    for (let word = 0; word < IPV6_WORDS; word++)
      view.setUint32(at + word * 4, this.#addresses[index * IPV6_WORDS + word]!)
  }

  /** Signed ID of that peer. */
  id(index: number): number {
    return this.#peerIds[index]! | 0
  }

  /** Address of that peer. Allocates: off the hot path. */
  address(index: number): UnderlayAddress {
    return this.#slots.length > 0 ? ipv6FromWords(this.#addresses, index * IPV6_WORDS) : this.#peerIds[index]!
  }

  /** Addresses of all peers, by index. */
  addresses(): UnderlayAddress[] {
    return Array.from({ length: this.count }, (_, index) => this.address(index))
  }
}
