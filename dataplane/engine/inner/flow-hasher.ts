// The hash of a packet's flow. Fragments get it too, so that they stay in order with the flow's whole datagrams. Only the first
// fragment has the ports, so its hash is remembered for the others.
import { flowHash, hasPorts } from '../../encap/flow-hash.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6Fragment from '../../wire/ipv6-fragment.ts'
import type { InnerPacket } from './inner-packet.ts'

const PORTS_BYTES = 4
/** Datagrams that are remembered. A power of two. */
const DATAGRAMS = 256

/** Returns the hash of a whole packet's flow, a signed 32-bit number. For a fragment it lacks the ports. */
export function flowHashOf(view: DataView, packet: InnerPacket): number {
  const { at, ipBytes, length, protocol, addressesAt, addressBytes } = packet
  const showsPorts = !packet.isFragment && hasPorts(protocol) && length >= ipBytes + PORTS_BYTES
  return flowHash(view, addressesAt, addressBytes, protocol, showsPorts ? at + ipBytes : -1)
}

export class FlowHasher {
  readonly #view: DataView
  readonly #keys = new Int32Array(DATAGRAMS)
  readonly #hashes = new Int32Array(DATAGRAMS)

  constructor(view: DataView) {
    this.#view = view
  }

  /** Returns a signed 32-bit number. A fragment that precedes the first one is hashed by its addresses alone. */
  hashOf(packet: InnerPacket): number {
    const view = this.#view
    const hash = flowHashOf(view, packet)
    if (!packet.isFragment) return hash
    const identification =
      packet.version === 4
        ? ipv4.getIdentification(view, packet.at)
        : ipv6Fragment.getIdentification(view, packet.at + packet.ipBytes)
    const key = hash ^ identification
    const slot = key & (DATAGRAMS - 1)
    if (!packet.isLaterFragment) {
      this.#keys[slot] = key
      this.#hashes[slot] = this.#hashOfFirstFragment(packet)
    }
    return this.#keys[slot] === key ? this.#hashes[slot]! : hash
  }

  #hashOfFirstFragment(packet: InnerPacket): number {
    let { protocol } = packet
    let portsAt = packet.at + packet.ipBytes
    if (packet.version === 6) {
      protocol = ipv6Fragment.getNextHeader(this.#view, portsAt)
      portsAt += ipv6Fragment.HEADER_LEN
    }
    const showsPorts = hasPorts(protocol) && portsAt + PORTS_BYTES <= packet.at + packet.length
    return flowHash(this.#view, packet.addressesAt, packet.addressBytes, protocol, showsPorts ? portsAt : -1)
  }
}
