// The step "read": reads the queues of the TUN that are ready, and joins small TCP super-packets with those that follow directly.
//
// Where the round trip is long, Linux sends super-packets of two segments, and sets PSH on each. A kernel peer ends its GRO at
// every PSH, so each pair would cost a send, a pass through the peer's stack, and an ACK. No packet waits for a successor.
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { InnerPacket, sameHosts } from '../inner/inner-packet.ts'
import { pseudoHeaderSum, setIpLength } from '../inner/transport-checksum.ts'
import { continuesTcp, hasSameIpHeader } from '../offload/same-headers.ts'
import type { ReadyQueues } from '../scheduler/ready-queues.ts'
import { gsoSizeOf } from './check.ts'
import { READ_BYTES } from './frames.ts'

/** Only super-packets below this size are joined, so the result always fits into one datagram of tunnel GSO. */
export const SMALL_BYTES = 32_000
const READ_CALLS = cellOf('outbound.calls.read')

export class TunReader implements PacketDevice {
  readonly queues: ReadyQueues
  readonly #memory: PacketMemory
  readonly #device: PacketDevice
  readonly #counters: Counters
  readonly #head = new InnerPacket()
  readonly #next = new InnerPacket()
  /** The read that did not continue the last packet: its bytes, and its length or -errno. 0 if there is none. */
  readonly #aheadAt: number
  #ahead = 0

  constructor(memory: PacketMemory, device: PacketDevice, queues: ReadyQueues, counters: Counters) {
    this.queues = queues
    this.#memory = memory
    this.#device = device
    this.#counters = counters
    this.#aheadAt = memory.reserve(READ_BYTES)
  }

  /** True if a packet has been read ahead, which the next read returns. */
  get hasReadAhead(): boolean {
    return this.#ahead !== 0
  }

  read(at: number, capacity: number): number {
    let bytes = this.#ahead
    this.#ahead = 0
    if (bytes === 0) bytes = this.#readQueues(at, capacity)
    else if (bytes > 0) this.#memory.move(at, this.#aheadAt, bytes)
    const gsoSize = this.#parse(this.#head, at, bytes)
    return gsoSize === 0 ? bytes : virtioNet.HEADER_LEN + this.#join(gsoSize)
  }

  write(iovecs: number, count: number): number {
    return this.#device.write(iovecs, count)
  }

  #readQueues(at: number, capacity: number): number {
    const { queues } = this
    let bytes = 0
    while (bytes === 0 && !queues.isEmpty) {
      const queue = queues.selectNext()
      bytes = this.#device.read(at, capacity)
      if (bytes <= 0) queues.set(queue, false)
    }
    return bytes
  }

  /** Parses a read into `packet`. Returns its segment size if it is a small super-packet of plain TCP data, else 0. */
  #parse(packet: InnerPacket, vnet: number, bytes: number): number {
    const { view } = this.#memory
    const length = bytes - virtioNet.HEADER_LEN
    if (length <= 0 || length >= SMALL_BYTES) return 0
    const gsoType = virtioNet.getGsoType(view, vnet)
    if (gsoType !== virtioNet.GSO_TCPV4 && gsoType !== virtioNet.GSO_TCPV6) return 0
    if (packet.read(view, vnet + virtioNet.HEADER_LEN, length) !== null) return 0
    const gsoSize = gsoSizeOf(view, packet, length)
    if (gsoSize === 0 || packet.ipBytes !== (packet.version === 4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN)) return 0
    return tcp.getFlags(view, packet.at + packet.ipBytes) === (tcp.FLAG_ACK | tcp.FLAG_PSH) ? gsoSize : 0
  }

  /** Appends payloads to the head while its last segment is full. Returns its new length. */
  #join(gsoSize: number): number {
    const head = this.#head
    const next = this.#next
    let { length } = head
    while (length < SMALL_BYTES && (length - head.headerBytes) % gsoSize === 0) {
      this.#ahead = this.#readQueues(this.#aheadAt, READ_BYTES)
      if (this.#parse(next, this.#aheadAt, this.#ahead) !== gsoSize) break
      if (!this.#continues(length - head.headerBytes, gsoSize)) break
      this.#memory.move(head.at + length, next.at + next.headerBytes, next.length - next.headerBytes)
      length += next.length - next.headerBytes
      this.#ahead = 0
      this.#counters.add(READ_CALLS, 1)
    }
    if (length > head.length) this.#setLength(length)
    return length
  }

  /** Returns whether the next packet follows so many bytes of the head's payload. */
  #continues(payloadBytes: number, gsoSize: number): boolean {
    const { view } = this.#memory
    const head = this.#head
    const next = this.#next
    const transport = head.at + head.ipBytes
    return (
      sameHosts(view, head, next) &&
      tcp.getPorts(view, transport) === tcp.getPorts(view, next.at + next.ipBytes) &&
      hasSameIpHeader(view, head, next, (payloadBytes / gsoSize) | 0) &&
      continuesTcp(view, head, next, (tcp.getSequence(view, transport) + payloadBytes) | 0)
    )
  }

  #setLength(length: number): void {
    const memory = this.#memory
    const { at, ipBytes } = this.#head
    setIpLength(memory, this.#head, at, length)
    tcp.setChecksum(memory.view, at + ipBytes, pseudoHeaderSum(memory, this.#head, length - ipBytes))
  }
}
