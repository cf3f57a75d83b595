// Peer IDs as an engine uses them. An IPv4 address is its own ID. For IPv6 the table in force holds the IDs of peers
// (forwarding/peer-ids.ts); a source that is no peer gets a negative ID, so that a rejected packet can be traced to it.
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import { encodeForwardingTable, ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { UnderlayAddress } from '../../forwarding/remote-vtep.ts'
import { readAddress } from '../inner/read-address.ts'

export interface PeerAddresses {
  replaceTable(table: ForwardingTable): void
  /** The address of a peer ID, signed or unsigned. Allocates: off the hot path. */
  addressOf(peerId: number): UnderlayAddress
}

export const IPV4_PEER_ADDRESSES: PeerAddresses = {
  replaceTable: () => undefined,
  addressOf: (peerId) => peerId >>> 0,
}

/** Unknown sources whose addresses are kept; one more replaces the oldest. */
const MAX_UNKNOWN_SOURCES = 64
const WORDS = 4
const BYTES = WORDS * 4
const UNSPECIFIED = 0n

/** For IPv6: shared by an engine and its socket. */
export class Ipv6PeerAddresses implements PeerAddresses, SocketAddresses {
  #peers = new ForwardingTable(encodeForwardingTable([], 0)).peers
  readonly #unknownSources = new DataView(new ArrayBuffer(MAX_UNKNOWN_SOURCES * BYTES))
  #nextUnknown = 0
  /** The source of the last datagram is often that of the next. */
  readonly #last = new Int32Array(WORDS)
  #lastId = 0

  replaceTable(table: ForwardingTable): void {
    this.#peers = table.peers
    this.#lastId = 0
  }

  peerIdAt(view: DataView, at: number): number {
    if (this.#lastId !== 0 && this.#isLast(view, at)) return this.#lastId
    const peers = this.#peers
    const index = peers.indexOfIpv6(view, at)
    const id = index === NO_ENTRY ? this.#unknownIdAt(view, at) : peers.id(index)
    for (let word = 0; word < WORDS; word++) this.#last[word] = view.getInt32(at + word * 4)
    this.#lastId = id
    return id
  }

  #isLast(view: DataView, at: number): boolean {
    for (let word = WORDS - 1; word >= 0; word--) if (view.getInt32(at + word * 4) !== this.#last[word]) return false
    return true
  }

  #unknownIdAt(view: DataView, at: number): number {
    for (let index = 0; index < MAX_UNKNOWN_SOURCES; index++) if (this.#isUnknown(index, view, at)) return -1 - index
    const index = this.#nextUnknown
    this.#nextUnknown = (index + 1) % MAX_UNKNOWN_SOURCES
    for (let done = 0; done < BYTES; done += 4) {
      this.#unknownSources.setInt32(index * BYTES + done, view.getInt32(at + done))
    }
    return -1 - index
  }

  #isUnknown(index: number, view: DataView, at: number): boolean {
    for (let done = 0; done < BYTES; done += 4) {
      if (this.#unknownSources.getInt32(index * BYTES + done) !== view.getInt32(at + done)) return false
    }
    return true
  }

  writeAddress(peerId: number, view: DataView, at: number): void {
    const peers = this.#peers
    const index = peers.indexOf(peerId)
    if (index !== NO_ENTRY) {
      peers.writeIpv6(index, view, at)
      return
    }
    const from = this.#unknownOffset(peerId)
    for (let done = 0; done < BYTES; done += 4) {
      view.setInt32(at + done, from < 0 ? 0 : this.#unknownSources.getInt32(from + done))
    }
  }

  addressOf(peerId: number): UnderlayAddress {
    const index = this.#peers.indexOf(peerId)
    if (index !== NO_ENTRY) return this.#peers.address(index)
    const at = this.#unknownOffset(peerId)
    if (at < 0) return UNSPECIFIED
    return readAddress(this.#unknownSources, 6, at)
  }

  /** Offset of an unknown source's address; -1 when the ID is not of an unknown source. */
  #unknownOffset(peerId: number): number {
    const index = -1 - (peerId | 0)
    return index >= 0 && index < MAX_UNKNOWN_SOURCES ? index * BYTES : -1
  }
}
