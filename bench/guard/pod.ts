// A pod behind a socket pair, which stands in for the TUN. It sends packets of one size, and reads only headers. One system call
// moves all packets of a turn, so that the pod adds little to the instructions that are counted.
import * as libc from '../../dataplane/io/linux/libc.ts'
import { MSG_DONTWAIT } from '../../dataplane/io/linux/socket-constants.ts'
import { IOVEC_BYTES, PacketMemory } from '../../dataplane/memory/packet-memory.ts'
import * as ipv4 from '../../dataplane/wire/ipv4.ts'
import * as tcp from '../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../dataplane/wire/virtio-net.ts'

const MAX_PACKETS = 64
/** Holds all headers of a packet. */
const HEAD_BYTES = 64
const TRANSPORT = virtioNet.HEADER_LEN + ipv4.HEADER_LEN
/** struct mmsghdr, and the offsets of its iovecs and their number. */
const MESSAGE = { bytes: 64, iovecs: 16, count: 24 } as const

export class Pod {
  readonly #fd: number
  readonly #memory = new PacketMemory(256 * 1024, libc.addressOf)
  readonly #view = this.#memory.view
  readonly #sentHeads = this.#memory.reserve(MAX_PACKETS * HEAD_BYTES)
  readonly #receivedHeads = this.#memory.reserve(MAX_PACKETS * HEAD_BYTES)
  readonly #sends: number
  readonly #receives: number
  #queued = 0

  /** `packet` begins with its virtio-net header. */
  constructor(fd: number, packet: Uint8Array) {
    this.#fd = fd
    const { bytes } = this.#memory
    const at = this.#memory.reserve(packet.length)
    const headBytes = Math.min(packet.length, HEAD_BYTES)
    bytes.set(packet, at)
    for (let index = 0; index < MAX_PACKETS; index++) {
      bytes.set(packet.subarray(0, headBytes), this.#sentHeads + index * HEAD_BYTES)
    }
    this.#sends = this.#messages(this.#sentHeads, headBytes, at + headBytes, packet.length - headBytes)
    this.#receives = this.#messages(this.#receivedHeads, HEAD_BYTES, at, 0)
  }

  /** Returns the address of messages that each have a head of their own, and share the rest. */
  #messages(heads: number, headBytes: number, restAt: number, restBytes: number): number {
    const memory = this.#memory
    const messages = memory.reserve(MAX_PACKETS * MESSAGE.bytes)
    for (let index = 0; index < MAX_PACKETS; index++) {
      const iovecs = memory.reserve(2 * IOVEC_BYTES)
      const message = messages + index * MESSAGE.bytes
      memory.setIovec(iovecs, 0, heads + index * HEAD_BYTES, headBytes)
      memory.setIovec(iovecs, 1, restAt, restBytes)
      this.#view.setBigUint64(message + MESSAGE.iovecs, BigInt(memory.addressAt(iovecs)), true)
      this.#view.setUint32(message + MESSAGE.count, 2, true)
    }
    return memory.addressAt(messages)
  }

  /** Queues a packet for {@link send}. Its checksum is partial, so it does not depend on these fields. */
  add(sourcePort: number, destinationPort: number): number {
    const header = this.#sentHeads + this.#queued++ * HEAD_BYTES + TRANSPORT
    this.#view.setInt32(header, (sourcePort << 16) | destinationPort)
    return header
  }

  addSegment(sourcePort: number, destinationPort: number, sequence: number, acknowledgment: number): void {
    const header = this.add(sourcePort, destinationPort)
    tcp.setSequence(this.#view, header, sequence)
    this.#view.setInt32(header + 8, acknowledgment)
  }

  /** @throws Error if the socket pair is full */
  send(): void {
    if (this.#queued === 0) return
    if (libc.sendmmsg(this.#fd, this.#sends, this.#queued, 0) !== this.#queued) throw new Error('the device is full')
    this.#queued = 0
  }

  /** Returns how many packets have arrived. The methods below take their indices. */
  receive(most = MAX_PACKETS): number {
    return Math.max(libc.recvmmsg(this.#fd, this.#receives, most, MSG_DONTWAIT), 0)
  }

  ports(index: number): number {
    return tcp.getPorts(this.#view, this.#transportOf(index)) | 0
  }

  /** The sequence number behind the packet's data. */
  end(index: number): number {
    const header = this.#transportOf(index)
    const headerBytes = ipv4.HEADER_LEN + tcp.getHeaderBytes(this.#view, header)
    const bytes = ipv4.getTotalLength(this.#view, header - ipv4.HEADER_LEN) - headerBytes
    return (tcp.getSequence(this.#view, header) + bytes) | 0
  }

  acknowledgment(index: number): number {
    return tcp.getAcknowledgment(this.#view, this.#transportOf(index)) | 0
  }

  #transportOf(index: number): number {
    return this.#receivedHeads + index * HEAD_BYTES + TRANSPORT
  }
}
