// The structures that sendmmsg(2) and recvmmsg(2) read and write, in packet memory. LP64, little-endian: the layout of
// x86-64 and arm64. Offsets from bits/socket.h, netinet/in.h and linux/socket.h.
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import { IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv6 from '../../wire/ipv6.ts'

/** struct mmsghdr: struct msghdr (56 bytes) and msg_len. */
const MMSGHDR_BYTES = 64
const NAME = 0
const NAME_LENGTH = 8
const IOV = 16
const IOV_LENGTH = 24
const CONTROL = 32
const CONTROL_LENGTH = 40
const FLAGS = 48
const RECEIVED_LENGTH = 56

/** struct sockaddr_in6, longer than sockaddr_in. */
export const SOCKADDR_BYTES = 28
const SOCKADDR_IN_BYTES = 16
const PORT = 2
const ADDRESS = 4
/** Offset of the address in sockaddr_in6. */
export const IPV6_ADDRESS = 8
/** Distance between names. */
const NAME_BYTES = 32

/** struct cmsghdr: length, level, type; data follows, entries are padded to 8 bytes. */
const CMSG_HEADER_BYTES = 16
const CMSG_LEVEL = 8
const CMSG_TYPE = 12

export const AF_INET = 2
const AF_INET6 = 10
const SOL_IP = 0
const SOL_IPV6 = 41
const SOL_UDP = 17
const IP_TOS = 1
const IP_TTL = 2
const IPV6_TCLASS = 67
const UDP_SEGMENT = 103
const UDP_GRO = 104

/** Control data of one message: segment size and TOS need 24 bytes each. */
const CONTROL_BYTES = 96

/** The socket family of an address: IPv4 addresses are numbers, IPv6 addresses bigints. */
export function familyOf(address: number | bigint): number {
  return typeof address === 'number' ? AF_INET : AF_INET6
}

/** struct sockaddr_in or sockaddr_in6 for bind(2). */
export function socketAddress(address: number | bigint, port: number): Uint8Array {
  const bytes = new Uint8Array(typeof address === 'number' ? SOCKADDR_IN_BYTES : SOCKADDR_BYTES)
  const view = new DataView(bytes.buffer)
  view.setUint16(0, familyOf(address), true)
  view.setUint16(PORT, port)
  if (typeof address === 'number') {
    view.setUint32(ADDRESS, address)
  } else {
    ipv6.writeAddress(view, IPV6_ADDRESS, address)
  }
  return bytes
}

/** The address in a struct sockaddr_in or sockaddr_in6. */
export function addressIn(name: Uint8Array): number | bigint {
  const view = new DataView(name.buffer, name.byteOffset)
  return view.getUint16(0, true) === AF_INET ? view.getUint32(ADDRESS) : ipv6.addressAt(view, IPV6_ADDRESS)
}

/** The port in a struct sockaddr_in or sockaddr_in6. */
export function portOf(name: Uint8Array): number {
  return new DataView(name.buffer, name.byteOffset).getUint16(PORT)
}

/** An array of message headers, each with a socket address and control data; pointers are set once. */
export class MessageHeaders {
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #headers: number
  readonly #names: number
  readonly #controls: number
  /** For IPv6; `null` for IPv4. */
  readonly #ipv6Addresses: SocketAddresses | null

  constructor(memory: PacketMemory, count: number, ipv6Addresses: SocketAddresses | null = null) {
    this.#ipv6Addresses = ipv6Addresses
    this.#memory = memory
    this.#view = memory.view
    this.#headers = memory.reserve(count * MMSGHDR_BYTES)
    this.#names = memory.reserve(count * NAME_BYTES)
    this.#controls = memory.reserve(count * CONTROL_BYTES)
    for (let index = 0; index < count; index++) {
      const header = this.#header(index)
      this.#setPointer(header + NAME, this.#name(index))
      this.#setPointer(header + CONTROL, this.#control(index))
      this.#view.setUint32(header + NAME_LENGTH, ipv6Addresses === null ? SOCKADDR_IN_BYTES : SOCKADDR_BYTES, true)
      this.#view.setUint16(this.#name(index), ipv6Addresses === null ? AF_INET : AF_INET6, true)
    }
  }

  /** Process address of header `index`, for system calls. */
  addressOf(index: number): number {
    return this.#memory.addressAt(this.#header(index))
  }

  #header(index: number): number {
    return this.#headers + index * MMSGHDR_BYTES
  }

  #name(index: number): number {
    return this.#names + index * NAME_BYTES
  }

  #control(index: number): number {
    return this.#controls + index * CONTROL_BYTES
  }

  #setPointer(at: number, target: number): void {
    this.#view.setUint32(at, this.#memory.baseLow + target, true)
    this.#view.setUint32(at + 4, this.#memory.baseHigh, true)
  }

  /** Points header `index` at `count` iovecs from `iovecs` on. */
  setIovecs(index: number, iovecs: number, count: number): void {
    const header = this.#header(index)
    this.#setPointer(header + IOV, iovecs)
    this.#view.setUint32(header + IOV_LENGTH, count, true)
  }

  setDestination(index: number, peer: number, port: number): void {
    const name = this.#name(index)
    this.#view.setUint16(name + PORT, port)
    if (this.#ipv6Addresses === null) this.#view.setUint32(name + ADDRESS, peer)
    else this.#ipv6Addresses.writeAddress(peer, this.#view, name + IPV6_ADDRESS)
  }

  /** Control data of a send: `segmentSize` (0: a single datagram) and the outer `tos` (0: the socket's). */
  setSendControl(index: number, segmentSize: number, tos: number): void {
    const view = this.#view
    const control = this.#control(index)
    let length = 0
    if (segmentSize !== 0) {
      view.setUint32(control, CMSG_HEADER_BYTES + 2, true)
      view.setUint32(control + CMSG_LEVEL, SOL_UDP, true)
      view.setUint32(control + CMSG_TYPE, UDP_SEGMENT, true)
      view.setUint16(control + CMSG_HEADER_BYTES, segmentSize, true)
      length = CMSG_HEADER_BYTES + 8
    }
    if (tos !== 0 && this.#ipv6Addresses === null) length += this.#setInteger(control + length, SOL_IP, IP_TOS, tos)
    else if (tos !== 0) length += this.#setInteger(control + length, SOL_IPV6, IPV6_TCLASS, tos)
    view.setUint32(this.#header(index) + CONTROL_LENGTH, length, true)
  }

  /** Control data of a single IPv4 packet: its `ttl` (1 to 255) and `tos` (0: the socket's). */
  setIpv4Control(index: number, ttl: number, tos: number): void {
    const control = this.#control(index)
    let length = this.#setInteger(control, SOL_IP, IP_TTL, ttl)
    if (tos !== 0) length += this.#setInteger(control + length, SOL_IP, IP_TOS, tos)
    this.#view.setUint32(this.#header(index) + CONTROL_LENGTH, length, true)
  }

  /** Writes a control message that holds an int. Returns its bytes with padding. */
  #setInteger(at: number, level: number, type: number, value: number): number {
    const view = this.#view
    view.setUint32(at, CMSG_HEADER_BYTES + 4, true)
    view.setUint32(at + CMSG_LEVEL, level, true)
    view.setUint32(at + CMSG_TYPE, type, true)
    view.setUint32(at + CMSG_HEADER_BYTES, value, true)
    return CMSG_HEADER_BYTES + 8
  }

  /** Makes header `index` ready to receive: the kernel shrinks these lengths to what it wrote. */
  resetReceive(index: number): void {
    const header = this.#header(index)
    this.#view.setUint32(header + NAME_LENGTH, NAME_BYTES, true)
    this.#view.setUint32(header + CONTROL_LENGTH, CONTROL_BYTES, true)
    this.#view.setUint32(header + FLAGS, 0, true)
  }

  receivedLength(index: number): number {
    return this.#view.getUint32(this.#header(index) + RECEIVED_LENGTH, true)
  }

  receivedFlags(index: number): number {
    return this.#view.getUint32(this.#header(index) + FLAGS, true)
  }

  /** Peer ID of the sender. */
  sourcePeer(index: number): number {
    const name = this.#name(index)
    if (this.#ipv6Addresses === null) return this.#view.getUint32(name + ADDRESS)
    return this.#ipv6Addresses.peerIdAt(this.#view, name + IPV6_ADDRESS)
  }

  sourcePort(index: number): number {
    return this.#view.getUint16(this.#name(index) + PORT)
  }

  /** Reads the control data of datagram `index` into `into`; absent fields stay unchanged. */
  readControl(index: number, into: ReceivedControl): void {
    const view = this.#view
    const length = view.getUint32(this.#header(index) + CONTROL_LENGTH, true)
    let at = this.#control(index)
    const end = at + Math.min(length, CONTROL_BYTES)
    while (at + CMSG_HEADER_BYTES <= end) {
      const entryBytes = view.getUint32(at, true)
      if (entryBytes < CMSG_HEADER_BYTES) return
      const level = view.getUint32(at + CMSG_LEVEL, true)
      const type = view.getUint32(at + CMSG_TYPE, true)
      const data = at + CMSG_HEADER_BYTES
      if (level === SOL_UDP && type === UDP_GRO) into.segmentSize = view.getUint32(data, true)
      else if (level === SOL_IP && type === IP_TOS) into.tos = view.getUint8(data)
      else if (level === SOL_IPV6 && type === IPV6_TCLASS) into.tos = view.getUint32(data, true) & 0xff
      at += (entryBytes + 7) & ~7
    }
  }

  /** Points each header at one slot. Returns the offset of the iovecs, for tests. */
  setSlots(count: number, slotAt: (index: number) => number, slotBytes: number): number {
    const iovecs = this.#memory.reserve(count * IOVEC_BYTES)
    for (let index = 0; index < count; index++) {
      this.#memory.setIovec(iovecs, index, slotAt(index), slotBytes)
      this.setIovecs(index, iovecs + index * IOVEC_BYTES, 1)
    }
    return iovecs
  }
}

export interface ReceivedControl {
  segmentSize: number
  tos: number
}
