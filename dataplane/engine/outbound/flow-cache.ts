// Stores the header fields of the last packet on which check, lookup and fit depend: most packets have the same fields, and
// therefore the same entry and source port. Stored as words, because the last packet may no longer be in memory.
// The cache is valid for one turn.
import { hasPorts } from '../../encap/flow-hash.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as virtioNet from '../../wire/virtio-net.ts'

/** First byte of an IPv4 header without options. */
const PLAIN_IPV4 = 0x45
const FRAGMENT_WORD = 6
const PORTS = ipv4.HEADER_LEN
/** Words of the virtio-net header: flags, GSO type and header length; checksum start and offset. */
const OFFLOADS = 0
const CHECKSUM = 6
/** A packet with ports, or four bytes in their place. */
const LEAST_BYTES = ipv4.HEADER_LEN + 4
/** An IPv6 header and the ports behind it: no field of them changes within a flow of equal-sized packets. */
const IPV6_BYTES = ipv6.HEADER_LEN + 4
/** Shorter than any read. */
const NEVER = -virtioNet.HEADER_LEN

export class FlowCache {
  #length = NEVER
  #offloads = 0
  #checksum = 0
  #first = 0
  #fragmentAndProtocol = 0
  #source = 0
  #destination = 0
  #ports = 0
  #isIpv6 = false
  readonly #ipv6Words = new Int32Array(IPV6_BYTES / 4)

  clear(): void {
    this.#length = NEVER
  }

  /**
   * Stores the fields of the packet of `length` bytes at `at`, its virtio-net header in front of it. A packet with IP
   * options or extension headers is not stored.
   */
  remember(view: DataView, at: number, length: number): void {
    if (length < LEAST_BYTES) return
    if (view.getUint8(at) === PLAIN_IPV4) this.#rememberIpv4(view, at)
    else if (isPlainIpv6(view, at, length)) this.#rememberIpv6(view, at)
    else return
    const vnet = at - virtioNet.HEADER_LEN
    this.#length = length
    this.#offloads = view.getInt32(vnet + OFFLOADS)
    this.#checksum = view.getInt32(vnet + CHECKSUM)
  }

  #rememberIpv6(view: DataView, at: number): void {
    this.#isIpv6 = true
    for (let done = 0; done < IPV6_BYTES; done += 4) this.#ipv6Words[done >> 2] = view.getInt32(at + done)
  }

  #rememberIpv4(view: DataView, at: number): void {
    this.#isIpv6 = false
    this.#first = view.getInt32(at)
    this.#fragmentAndProtocol = view.getInt32(at + FRAGMENT_WORD)
    this.#source = view.getInt32(at + ipv4.SOURCE_OFFSET)
    this.#destination = view.getInt32(at + ipv4.DESTINATION_OFFSET)
    this.#ports = view.getInt32(at + PORTS)
  }

  /** Returns whether the packet of `length` bytes at `at` has the same lengths, offloads, addresses and ports. */
  matches(view: DataView, at: number, length: number): boolean {
    const vnet = at - virtioNet.HEADER_LEN
    return (
      length === this.#length &&
      (this.#isIpv6 ? this.#matchesIpv6(view, at) : this.#matchesIpv4(view, at)) &&
      view.getInt32(vnet + OFFLOADS) === this.#offloads &&
      view.getInt32(vnet + CHECKSUM) === this.#checksum
    )
  }

  #matchesIpv6(view: DataView, at: number): boolean {
    for (let done = 0; done < IPV6_BYTES; done += 4) {
      if (view.getInt32(at + done) !== this.#ipv6Words[done >> 2]) return false
    }
    return true
  }

  #matchesIpv4(view: DataView, at: number): boolean {
    return (
      view.getInt32(at + PORTS) === this.#ports &&
      view.getInt32(at + ipv4.DESTINATION_OFFSET) === this.#destination &&
      view.getInt32(at + ipv4.SOURCE_OFFSET) === this.#source &&
      view.getInt32(at) === this.#first &&
      view.getInt32(at + FRAGMENT_WORD) === this.#fragmentAndProtocol
    )
  }
}

function isPlainIpv6(view: DataView, at: number, length: number): boolean {
  return length >= IPV6_BYTES && ipv4.getVersion(view, at) === 6 && hasPorts(ipv6.getNextHeader(view, at))
}
