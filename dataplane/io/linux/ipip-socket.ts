// The underlay socket of IP in IP: raw sockets that the main thread has opened (ipip-open.ts), used by a worker. They have
// neither GSO nor GRO, so each packet is a message of sendmmsg(2) or recvmmsg(2). As from flannel's kernel device, a packet
// leaves with the TTL and DF of the packet inside it.
import { EAGAIN, EINTR } from '../../driver/errno.ts'
import { type ReceiveSlots, SLOT_BYTES } from '../../driver/receive-slots.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { UnderlayPaths, UnderlaySocket } from '../../driver/underlay-socket.ts'
import { IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as udp from '../../wire/udp.ts'
import * as libc from './libc.ts'
import { MessageHeaders } from './message-header.ts'
import { PathProbe } from './path-probe.ts'
import { POLLOUT, PollSet } from './poll-set.ts'
import { SendErrors } from './send-errors.ts'
import { SINGLE_SENDS, SingleSends } from './single-sends.ts'
import { MSG_DONTWAIT, MSG_TRUNC } from './socket-constants.ts'
import type { PathFds } from './udp-open.ts'

/** How long the sends of one batch may wait for room, milliseconds. */
const SEND_WAIT_MS = 10
/** The index after that of the only other sender. */
const FRAGMENTING_SENDER = 1
/** Zeros of a probe, which the engine gets as an empty datagram. The kernel discards an ICMP error that quotes fewer. */
export const PROBE_BYTES = 8

interface IpipSocketOptions {
  /** The socket that receives. */
  readonly fd: number
  readonly pathFds: Required<PathFds>
  /** Bounds what one system call moves, in both directions: 1 for the plain driver. */
  readonly packetsPerCall?: number
}

export class IpipSocket implements UnderlaySocket {
  readonly maxSegments: number
  readonly paths: UnderlayPaths
  readonly #memory: PacketMemory
  readonly #fd: number
  readonly #pathFds: Required<PathFds>
  readonly #singles: SingleSends
  /** The socket for each packet that `#singles` has prepared. */
  readonly #sendFds = new Int32Array(SINGLE_SENDS)
  readonly #writable: PollSet
  readonly #errors = new SendErrors(4)
  #mayWait = false
  #receiveHeaders: MessageHeaders | null = null
  /** Offset of the outer headers of the slots, without their options. */
  #outerHeaders = 0

  constructor(memory: PacketMemory, { fd, pathFds, packetsPerCall = SINGLE_SENDS }: IpipSocketOptions) {
    this.maxSegments = packetsPerCall
    this.#memory = memory
    this.#fd = fd
    this.#pathFds = pathFds
    this.#singles = new SingleSends(memory)
    this.#writable = new PollSet(memory, [-1], POLLOUT)
    const probe = new PathProbe(pathFds.probeFd, null)
    this.paths = {
      fragmentingSender: FRAGMENTING_SENDER,
      payloadTo: (peer) => {
        const udpPayload = probe.payloadTo(peer, 0)
        return udpPayload < 0 ? udpPayload : udpPayload + udp.HEADER_LEN
      },
    }
  }

  receive(slots: ReceiveSlots): number {
    const headers = this.#receiveHeaders ?? this.#prepareReceive(slots)
    const { first } = slots
    const most = Math.min(slots.room, this.maxSegments)
    const received = libc.recvmmsg(this.#fd, headers.addressOf(first), most, MSG_DONTWAIT)
    if (received < 0) return received === -EAGAIN || received === -EINTR ? 0 : received
    const { view, bytes } = this.#memory
    for (let slot = first; slot < first + received; slot++) {
      const outer = this.#outerHeaders + slot * ipv4.HEADER_LEN
      const outerBytes = ipv4.getHeaderBytes(view, outer)
      const length = headers.receivedLength(slot) - outerBytes
      if (outerBytes > ipv4.HEADER_LEN) {
        const inner = slots.at(slot) + outerBytes - ipv4.HEADER_LEN
        bytes.copyWithin(slots.at(slot), inner, inner + length)
      }
      slots.length[slot] = length === PROBE_BYTES && view.getUint32(slots.at(slot)) === 0 ? 0 : length
      slots.peer[slot] = headers.sourcePeer(slot)
      slots.tos[slot] = ipv4.getTos(view, outer)
      slots.truncated[slot] = (headers.receivedFlags(slot) & MSG_TRUNC) !== 0 ? 1 : 0
      headers.resetReceive(slot)
    }
    return received
  }

  /** The kernel scatters each packet: its outer header goes aside, so that the inner packet starts its slot. */
  #prepareReceive(slots: ReceiveSlots): MessageHeaders {
    const memory = this.#memory
    const headers = new MessageHeaders(memory, slots.capacity)
    const iovecs = memory.reserve(2 * slots.capacity * IOVEC_BYTES)
    this.#outerHeaders = memory.reserve(slots.capacity * ipv4.HEADER_LEN)
    for (let slot = 0; slot < slots.capacity; slot++) {
      memory.setIovec(iovecs, 2 * slot, this.#outerHeaders + slot * ipv4.HEADER_LEN, ipv4.HEADER_LEN)
      memory.setIovec(iovecs, 2 * slot + 1, slots.at(slot), SLOT_BYTES)
      headers.setIovecs(slot, iovecs + 2 * slot * IOVEC_BYTES, 2)
      headers.resetReceive(slot)
    }
    this.#receiveHeaders = headers
    return headers
  }

  send(batch: SendBatch): void {
    this.#mayWait = true
    for (let message = 0; message < batch.count; message++) {
      this.#singles.begin(batch, message)
      while (this.#singles.next(batch, message)) {
        this.#inheritHeaders(batch, message)
        this.#sendPrepared(batch, message)
      }
    }
  }

  /** The packets of a message may be of several flows, each with its own TTL and DF. */
  #inheritHeaders(batch: SendBatch, message: number): void {
    const singles = this.#singles
    const { view } = this.#memory
    const { dontFragmentFd, fragmentingFd } = this.#pathFds
    const fitsPath = batch.sender[message] !== FRAGMENTING_SENDER
    for (let packet = 0; packet < singles.count; packet++) {
      const inner = singles.startOf(packet)
      const hasDf = fitsPath && (ipv4.getFragmentWord(view, inner) & ipv4.DONT_FRAGMENT) !== 0
      this.#sendFds[packet] = hasDf ? dontFragmentFd : fragmentingFd
      // The kernel refuses a TTL of 0.
      singles.headers.setIpv4Control(packet, Math.max(ipv4.getTtl(view, inner), 1), batch.tos[message]!)
    }
  }

  /** Sends in order, one call for consecutive packets of a socket. A failed packet does not stop the others. */
  #sendPrepared(batch: SendBatch, message: number): void {
    const singles = this.#singles
    const fds = this.#sendFds
    for (let done = 0; done < singles.count; ) {
      let end = done + 1
      while (end < singles.count && fds[end] === fds[done]) end++
      const sent = this.#sendSome(fds[done]!, done, end - done)
      if (sent < 0) batch.errno[message] = -sent
      for (let packet = done; packet < done + sent; packet++) {
        batch.sentPackets[message]! += 1
        batch.sentBytes[message]! += singles.bytesOf(packet)
      }
      done += Math.max(sent, 1)
    }
  }

  /** Returns how many were sent, or -errno of the first. */
  #sendSome(fd: number, first: number, count: number): number {
    for (;;) {
      const sent = libc.sendmmsg(fd, this.#singles.headers.addressOf(first), count, 0)
      if (sent !== -EINTR && (sent !== -EAGAIN || !this.#waitForRoom(fd))) return sent
    }
  }

  /** Waits once for each batch. Returns whether to send again. */
  #waitForRoom(fd: number): boolean {
    if (!this.#mayWait) return false
    this.#mayWait = false
    this.#errors.discard(fd) // a queued error would end the wait at once
    this.#writable.setDescriptor(0, fd)
    return this.#writable.wait(SEND_WAIT_MS) !== 0
  }
}
