// The underlay socket: opened by the main thread (udp-open.ts), used by a worker. sendmmsg(2) with UDP_SEGMENT,
// recvmmsg(2) with UDP_GRO (udp(7)).
import { EAGAIN, ECONNREFUSED, EINTR, EINVAL, EIO, EMSGSIZE, mayBeIcmpError } from '../../driver/errno.ts'
import { type ReceiveSlots, SLOT_BYTES } from '../../driver/receive-slots.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import { SendQueues } from '../../driver/send-queues.ts'
import type { SharedSends } from '../../driver/shared-sends.ts'
import type { SocketAddresses } from '../../driver/socket-addresses.ts'
import type { TunnelGsoDevice } from '../../driver/tunnel-gso.ts'
import type { UnderlayPaths, UnderlaySocket } from '../../driver/underlay-socket.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as libc from './libc.ts'
import { MessageHeaders, type ReceivedControl } from './message-header.ts'
import { PathProbe } from './path-probe.ts'
import { POLLOUT, PollSet } from './poll-set.ts'
import type { SendErrors } from './send-errors.ts'
import { SenderOrder } from './sender-order.ts'
import { SingleSends } from './single-sends.ts'
import { MSG_DONTWAIT, MSG_TRUNC } from './socket-constants.ts'
import { localPort, type PathFds } from './udp-open.ts'

const MSG_CTRUNC = 0x8
const SIOCOUTQ = 0x5411

/** How long a send may wait for room, milliseconds. */
const SEND_WAIT_MS = 10
/** After a wait that has timed out, a full socket drops at once for so long, because all other flows wait too; milliseconds. */
const NO_WAIT_MS = 3000
/** Messages of one sendmmsg(2), as many as a SendBatch holds. */
const MESSAGES = 64

interface UdpSocketOptions {
  readonly fd: number
  readonly maxSegments: number
  /** Sockets that send, see openSenders; with none, `fd` sends. */
  readonly senderFds?: readonly number[]
  /** Bounds what one system call moves, in both directions: 1 for the plain driver. */
  readonly messagesPerCall?: number
  /** Where the other sockets were opened with DF set. */
  readonly pathFds?: PathFds | null
  /** Makes the device for tunnel GSO, with the port of each sender. */
  readonly tunnelGso?: ((sourcePorts: readonly number[]) => TunnelGsoDevice) | undefined
  /** Makes sends fail whose datagram the queue of the interface drops; without it they count as sent. */
  readonly errors?: SendErrors
  /** Provides {@link UdpSocket.queues}. */
  readonly followsQueues?: boolean
  readonly sharedSends?: SharedSends | undefined
  /** For IPv6 sockets. */
  readonly addresses?: SocketAddresses | null
}

/** An open UDP socket, as a worker uses it. */
export class UdpSocket implements UnderlaySocket {
  readonly maxSegments: number
  readonly senders: number
  readonly paths?: UnderlayPaths
  readonly tunnelGso: TunnelGsoDevice | undefined
  readonly queues: SendQueues | undefined
  /** The socket that receives. */
  readonly #fd: number
  /** One for each source port, and where outer DF is set, one more that sends without DF. */
  readonly #sendingFds: readonly number[]
  #mayWaitFromMs = 0
  readonly #order = new SenderOrder(MESSAGES)
  readonly #memory: PacketMemory
  readonly #addresses: SocketAddresses | null
  readonly #writable: PollSet
  readonly #sendHeaders: MessageHeaders
  readonly #control: ReceivedControl = { segmentSize: 0, tos: 0 }
  readonly #messagesPerCall: number
  #receiveHeaders: MessageHeaders | null = null
  /** The signed IDs of the peers whose route takes no segmented sends. */
  readonly #refusedPeers = new Set<number>()
  /** The signed IDs of the peers whose path loses segmented sends. */
  #unbatchedPeers: ReadonlySet<number> = new Set()
  readonly #singles: SingleSends
  readonly #errors: SendErrors | null
  #hasSent = false
  /** The queues, while they watch the sends of the present batch. */
  #watching: SendQueues | null = null
  /** Local ports by descriptor, read when a trace first needs them. */
  readonly #ports: number[] = []

  constructor(memory: PacketMemory, options: UdpSocketOptions) {
    this.maxSegments = options.maxSegments
    this.#messagesPerCall = options.messagesPerCall ?? MESSAGES
    this.#fd = options.fd
    this.#errors = options.errors ?? null
    // Without sending sockets, everything leaves from the service port.
    const senderFds = options.senderFds?.length ? options.senderFds : [options.fd]
    this.senders = senderFds.length
    this.tunnelGso = options.tunnelGso?.(senderFds.map(localPort))
    this.#memory = memory
    this.#writable = new PollSet(memory, [options.fd], POLLOUT)
    this.#addresses = options.addresses ?? null
    this.#sendHeaders = new MessageHeaders(memory, MESSAGES, this.#addresses)
    this.#singles = new SingleSends(memory, this.#addresses)
    const { pathFds = null } = options
    this.#sendingFds = pathFds === null ? senderFds : [...senderFds, pathFds.fragmentingFd]
    this.queues = options.followsQueues ? sendQueuesOf(memory, this.#sendingFds, options.sharedSends) : undefined
    if (pathFds === null) return
    const probe = new PathProbe(pathFds.probeFd, this.#addresses)
    this.paths = {
      // The index after those of the source ports.
      fragmentingSender: this.senders,
      payloadTo: (address, port) => probe.payloadTo(address, port),
    }
  }

  receive(slots: ReceiveSlots): number {
    const headers = this.#receiveHeaders ?? this.#prepareReceive(slots)
    const { first } = slots
    const most = Math.min(slots.room, this.#messagesPerCall)
    let received = libc.recvmmsg(this.#fd, headers.addressOf(first), most, MSG_DONTWAIT)
    // The error may be that of an earlier datagram, which the kernel reports once: the queue follows.
    if (received < 0 && received !== -EAGAIN) {
      received = libc.recvmmsg(this.#fd, headers.addressOf(first), most, MSG_DONTWAIT)
    }
    if (received === -EAGAIN || received === -EINTR) return 0
    // Any number of ICMP errors may follow each other, and none is a failure of the socket.
    if (received < 0) return this.#errors !== null && mayBeIcmpError(-received) ? 0 : received
    slots.isDrained = received < most
    const control = this.#control
    for (let slot = first; slot < first + received; slot++) {
      control.segmentSize = 0
      control.tos = 0
      headers.readControl(slot, control)
      slots.length[slot] = headers.receivedLength(slot)
      slots.segmentSize[slot] = control.segmentSize
      slots.peer[slot] = headers.sourcePeer(slot)
      slots.port[slot] = headers.sourcePort(slot)
      slots.tos[slot] = control.tos
      slots.truncated[slot] = (headers.receivedFlags(slot) & (MSG_TRUNC | MSG_CTRUNC)) !== 0 ? 1 : 0
      headers.resetReceive(slot)
    }
    return received
  }

  #prepareReceive(slots: ReceiveSlots): MessageHeaders {
    const headers = new MessageHeaders(this.#memory, slots.capacity, this.#addresses)
    headers.setSlots(slots.capacity, (slot) => slots.at(slot), SLOT_BYTES)
    for (let slot = 0; slot < slots.capacity; slot++) headers.resetReceive(slot)
    this.#receiveHeaders = headers
    return headers
  }

  send(batch: SendBatch): void {
    if (!this.#hasSent) this.#beginSending()
    const headers = this.#sendHeaders
    const order = this.#order.of(batch)
    let bytes = 0
    for (let place = 0; place < batch.count; place++) {
      const message = order[place]!
      bytes += batch.bytes[message]!
      headers.setDestination(place, batch.peer[message]!, batch.port[message]!)
      headers.setIovecs(place, batch.iovecAt(message), batch.iovecCount[message]!)
      headers.setSendControl(place, batch.segmentSize(message), batch.tos[message]!)
    }
    this.#watching = this.queues?.beginBatch(bytes) ? this.queues : null
    for (let place = 0; place < batch.count; ) {
      const first = order[place]!
      const socket = this.#socketFor(batch, first)
      const peer = batch.peer[first]! | 0
      this.queues?.beforeSend(socket, peer)
      place = this.#sendNext(batch, order, place)
      this.queues?.afterSend(socket, peer)
    }
  }

  sourcePortOf(batch: SendBatch, message: number): number {
    const fd = this.#fdFor(batch, message)
    this.#ports[fd] ||= localPort(fd)
    return this.#ports[fd]
  }

  forgetRefusals(): void {
    this.#refusedPeers.clear()
  }

  setUnbatchedPeers(peers: readonly number[]): void {
    this.#unbatchedPeers = new Set(peers.map((peer) => peer | 0))
  }

  isUnbatched(peer: number): boolean {
    return this.#unbatchedPeers.size > 0 && this.#unbatchedPeers.has(peer)
  }

  /** Not before the first send: until then the sockets may belong to a predecessor that does not expect the option. */
  #beginSending(): void {
    this.#hasSent = true
    for (const fd of this.#sendingFds) this.#errors?.report(fd)
  }

  /**
   * Sends as many messages as one call can carry, from the one at `place` of the order on. Returns the place after those
   * that have a result.
   */
  #sendNext(batch: SendBatch, order: Uint8Array, place: number): number {
    const message = order[place]!
    if (this.#leavesInFrames(batch, message)) {
      this.#sendFrames(batch, message)
      return place + 1
    }
    const count = this.#endOfSends(batch, order, place) - place
    const sent = this.#sendSome(this.#fdFor(batch, message), this.#sendHeaders, place, count)
    if (sent > 0) return place + sent
    this.#handleFailure(batch, message, -sent)
    return place + 1
  }

  /** Returns the index of the message's socket in `#sendingFds`. */
  #socketFor(batch: SendBatch, message: number): number {
    const sender = batch.sender[message]!
    return sender === this.paths?.fragmentingSender ? sender : sender % this.senders
  }

  #fdFor(batch: SendBatch, message: number): number {
    return this.#sendingFds[this.#socketFor(batch, message)]!
  }

  #leavesInFrames(batch: SendBatch, message: number): boolean {
    if (batch.packets[message] === 1) return false
    if (this.#watching?.isOverfull) return true
    const peer = batch.peer[message]! | 0
    return this.isUnbatched(peer) || (this.#refusedPeers.size > 0 && this.#refusedPeers.has(peer))
  }

  /**
   * The place before which one call ends: at the next port, at the next message that leaves frame by frame, or at the next peer
   * while the queues are watched.
   */
  #endOfSends(batch: SendBatch, order: Uint8Array, from: number): number {
    const limit = Math.min(batch.count, from + this.#messagesPerCall)
    const first = order[from]!
    let end = from + 1
    for (; end < limit; end++) {
      const message = order[end]!
      if (batch.sender[message] !== batch.sender[first] || this.#leavesInFrames(batch, message)) break
      if (this.#watching !== null && batch.peer[message] !== batch.peer[first]) break
    }
    return end
  }

  /**
   * Sends at most `count` messages from `first` on. Returns how many were sent, or -errno of the first after retries.
   */
  #sendSome(fd: number, headers: MessageHeaders, first: number, count: number): number {
    for (let retries = 0; ; ) {
      const sent = libc.sendmmsg(fd, headers.addressOf(first), count, 0)
      if (sent >= 0) return sent
      if (this.#errors !== null && mayBeIcmpError(-sent))
        return this.#sendAgain(this.#errors, fd, headers.addressOf(first))
      if (sent !== -EINTR && !this.#mayRetry(fd, -sent, retries++)) return sent
    }
  }

  /**
   * Sends one message whose failure may be that of an earlier datagram, to any peer. Returns 1 or -errno. The last try
   * runs without IP_RECVERR, so that its result is that of this message however fast ICMP errors arrive.
   */
  #sendAgain(errors: SendErrors, fd: number, header: number): number {
    errors.discard(fd)
    const sent = libc.sendmmsg(fd, header, 1, 0)
    if (sent >= 0 || !mayBeIcmpError(-sent)) return sent
    errors.ignore(fd)
    const last = libc.sendmmsg(fd, header, 1, 0)
    errors.report(fd)
    return last
  }

  /**
   * Handles a failed message. One refused as a segmented send is sent frame by frame. EIO means that the peer's route takes no
   * such sends. EMSGSIZE, or EINVAL before Linux 6.14, means that these segments exceed the route's MTU.
   */
  #handleFailure(batch: SendBatch, message: number, errno: number): void {
    const refused = errno === EIO || errno === EINVAL || errno === EMSGSIZE
    if (!refused || batch.packets[message] === 1) {
      batch.errno[message] = errno
      return
    }
    // When no single frame was sent either, segmentation was not the cause.
    const anySent = this.#sendFrames(batch, message)
    if (!anySent || errno !== EIO) return
    if (this.#refusedPeers.size === 0) batch.gsoDisabled = 1
    this.#refusedPeers.add(batch.peer[message]! | 0)
  }

  /** Sends a message frame by frame; a failed frame does not stop the others. Returns whether any was sent. */
  #sendFrames(batch: SendBatch, message: number): boolean {
    const singles = this.#singles
    batch.resent += 1
    let errno = 0
    singles.begin(batch, message)
    while (singles.next(batch, message)) {
      for (let done = 0; done < singles.count; ) {
        const sent = this.#sendSome(this.#fdFor(batch, message), singles.headers, done, singles.count - done)
        if (sent <= 0) errno = -sent
        for (let frame = done; frame < done + sent; frame++) {
          batch.sentPackets[message]! += 1
          batch.sentBytes[message]! += singles.bytesOf(frame)
        }
        done += Math.max(sent, 1)
      }
    }
    batch.errno[message] = errno
    return batch.sentPackets[message]! > 0
  }

  /**
   * Returns whether to retry after this errno; waits for room first, at most SEND_WAIT_MS. ENOBUFS is final: the queue
   * has dropped the message on purpose, and some of its segments or fragments may have left.
   */
  #mayRetry(fd: number, errno: number, retries: number): boolean {
    if (errno === EAGAIN && retries === 0 && performance.now() >= this.#mayWaitFromMs) {
      this.#errors?.discard(fd) // a queued error would end the wait at once
      this.#writable.setDescriptor(0, fd)
      // The wait ends only when half of the buffer is free, so a slow link may have made room although it has timed out.
      const ready = this.#writable.wait(SEND_WAIT_MS)
      if (ready === 0) this.#mayWaitFromMs = performance.now() + NO_WAIT_MS
      return true
    }
    // The error of an earlier datagram, reported once: this message has not been sent yet.
    return errno === ECONNREFUSED && retries === 0
  }
}

function sendQueuesOf(memory: PacketMemory, fds: readonly number[], shared?: SharedSends): SendQueues {
  const at = memory.reserve(Int32Array.BYTES_PER_ELEMENT)
  const address = memory.addressAt(at)
  const read = (socket: number): number =>
    libc.ioctlAddress(fds[socket]!, SIOCOUTQ, address) < 0 ? 0 : memory.words[at >> 2]! | 0
  return new SendQueues(fds.length, read, shared)
}
