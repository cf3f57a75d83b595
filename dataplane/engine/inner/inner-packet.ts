// The fields of an inner packet that the engine needs, parsed once into one object per direction that is overwritten for
// each packet. They are the same for both families, so that the rest of the engine seldom asks for the version.
import type { DropReason } from '../../drop-reason.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as extension from '../../wire/ipv6-extension.ts'
import * as ipv6Fragment from '../../wire/ipv6-fragment.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'

export class InnerPacket {
  /** Offset of the IP header in packet memory. */
  at = 0
  version = 0
  /** Bytes of the packet, by its own header: Ethernet padding behind it does not count. */
  length = 0
  /** Bytes of the IP header with options or extension headers: the transport header follows. */
  ipBytes = 0
  protocol = 0
  /** IPv4 TOS or IPv6 traffic class. */
  tos = 0
  /** Offset of the addresses, source first. */
  addressesAt = 0
  /** Bytes of both addresses. */
  addressBytes = 0
  /** IPv4 without DF; false for IPv6. */
  routersMayFragment = false
  isFragment = false
  /** A fragment other than the first: it has no transport header. */
  isLaterFragment = false
  /** Index of the source port that its frames leave from; outbound only. */
  sender = 0
  /**
   * Bytes of IP and transport header, 0 unless it is a whole unfragmented TCP or UDP packet with plausible lengths.
   */
  headerBytes = 0
  /** With `headerBytes`: both ports, see tcp.getPorts. Of TCP also the flags, and the numbers with a sign. */
  ports = 0
  flags = 0
  sequence = 0
  acknowledgment = 0

  /**
   * Parses the packet of at most `available` bytes at `at`. `null` when it is a whole IP packet; checksums are not
   * verified. Bounded, allocates nothing, accepts any bytes.
   */
  read(view: DataView, at: number, available: number): DropReason | null {
    this.at = at
    this.headerBytes = 0
    if (available < 1) return 'truncated'
    this.version = ipv4.getVersion(view, at)
    if (this.version === 4) return this.#readIpv4(view, available)
    return this.version === 6 ? this.#readIpv6(view, available) : 'not-ip'
  }

  /** Parses the `length` bytes at `at`, and returns whether they are exactly one packet. */
  fills(view: DataView, at: number, length: number): boolean {
    return this.read(view, at, length) === null && this.length === length
  }

  /** Packets that it stands for with at most `gsoSize` payload bytes in each; 1 for a `gsoSize` of 0. */
  segments(gsoSize: number): number {
    return gsoSize === 0 ? 1 : Math.ceil((this.length - this.headerBytes) / gsoSize)
  }

  /** Follows a packet with the same headers, or a copy of this one, at `at`. */
  moveTo(at: number): void {
    this.addressesAt += at - this.at
    this.at = at
  }

  /** Copies all fields but those of TCP, to keep them longer than the next read. */
  copy(other: InnerPacket): void {
    this.at = other.at
    this.version = other.version
    this.length = other.length
    this.ipBytes = other.ipBytes
    this.protocol = other.protocol
    this.tos = other.tos
    this.addressesAt = other.addressesAt
    this.addressBytes = other.addressBytes
    this.routersMayFragment = other.routersMayFragment
    this.isFragment = other.isFragment
    this.isLaterFragment = other.isLaterFragment
    this.headerBytes = other.headerBytes
    this.ports = other.ports
  }

  #readIpv4(view: DataView, available: number): DropReason | null {
    const { at } = this
    if (available < ipv4.HEADER_LEN) return 'truncated'
    const ipBytes = ipv4.getHeaderBytes(view, at)
    const length = ipv4.getTotalLength(view, at)
    if (ipBytes < ipv4.HEADER_LEN || length < ipBytes) return 'bad-header-length'
    if (length > available) return 'truncated'
    const fragmentWord = ipv4.getFragmentWord(view, at)
    this.length = length
    this.ipBytes = ipBytes
    this.protocol = ipv4.getProtocol(view, at)
    this.tos = ipv4.getTos(view, at)
    this.addressesAt = at + ipv4.SOURCE_OFFSET
    this.addressBytes = 2 * 4
    this.routersMayFragment = (fragmentWord & ipv4.DONT_FRAGMENT) === 0
    this.isFragment = (fragmentWord & ~ipv4.DONT_FRAGMENT) !== 0
    this.isLaterFragment = (fragmentWord & ipv4.OFFSET_MASK) !== 0
    this.readTransport(view)
    return null
  }

  #readIpv6(view: DataView, available: number): DropReason | null {
    const { at } = this
    if (available < ipv6.HEADER_LEN) return 'truncated'
    const length = ipv6.HEADER_LEN + ipv6.getPayloadLength(view, at)
    if (length > available) return 'truncated'
    const walked = extension.walkExtensions(view, at, at + length)
    if (walked < 0) return walked === extension.WALK_TRUNCATED ? 'truncated' : 'too-many-extensions'
    this.length = length
    this.ipBytes = extension.walkedOffset(walked)
    this.protocol = extension.walkedProtocol(walked)
    this.tos = ipv6.getTrafficClass(view, at)
    this.addressesAt = at + ipv6.SOURCE_OFFSET
    this.addressBytes = 2 * 16
    this.routersMayFragment = false
    this.isFragment = this.protocol === extension.FRAGMENT
    this.isLaterFragment = this.isFragment && ipv6Fragment.getOffsetBytes(view, at + this.ipBytes) > 0
    this.readTransport(view)
    return null
  }

  /** The last part of {@link read}. After {@link moveTo} it finds the numbers of the other packet. */
  readTransport(view: DataView): void {
    if (this.isFragment) return
    const transport = this.at + this.ipBytes
    const left = this.length - this.ipBytes
    if (this.protocol === ipv4.PROTOCOL_UDP) {
      if (left < udp.HEADER_LEN || udp.getLength(view, transport) !== left) return
      this.headerBytes = this.ipBytes + udp.HEADER_LEN
    } else {
      if (this.protocol !== ipv4.PROTOCOL_TCP || left < tcp.HEADER_LEN) return
      const bytes = tcp.getHeaderBytes(view, transport)
      if (bytes < tcp.HEADER_LEN || bytes > left) return
      this.headerBytes = this.ipBytes + bytes
      this.flags = tcp.getFlags(view, transport)
      this.sequence = tcp.getSequence(view, transport) | 0
      this.acknowledgment = tcp.getAcknowledgment(view, transport) | 0
    }
    this.ports = tcp.getPorts(view, transport)
  }
}

/** Returns whether both packets have the same source and destination. */
export function sameHosts(view: DataView, a: InnerPacket, b: InnerPacket): boolean {
  if (a.addressBytes !== b.addressBytes) return false
  for (let done = 0; done < a.addressBytes; done += 4) {
    if (view.getInt32(a.addressesAt + done) !== view.getInt32(b.addressesAt + done)) return false
  }
  return true
}
