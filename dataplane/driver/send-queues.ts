// How many of a worker's bytes wait below its sockets, for each peer: in a qdisc, in the card, or for a neighbour's address.
//
// The kernel charges a datagram to its socket until the card has sent it, and SIOCOUTQ reads that charge (udp(7)). Bulk usually
// has a socket to itself, and all of the charge then belongs to its peer. If several peers share a socket, readings before and
// after a send show what each has added, but the kernel does not say whose bytes have left. Whatever leaves is then subtracted
// from each of them. Their figures can thus be too low, but none includes the bytes of another peer that is slow or dead.
//
// All sizes are the kernel's. They add a few hundred bytes to each send, and grow when the kernel segments a batch.

/** The most that a worker leaves waiting below its sockets: about the 1,000 full frames that the FIFO of a card holds. */
export const MAX_SEND_QUEUE_BYTES = 1_400_000
/** The queues of so many peers are followed at once. */
const MAX_QUEUES = 64
/** Pairs of a socket and a peer that are followed at once. */
const MAX_CHARGES = 256
/** While nothing waits, so many bytes may be sent without a reading. That spares small packets two system calls. */
const UNWATCHED_BYTES = 8000
/** A socket counts as shared for this time: longer than the kernel keeps packets for a neighbour that is silent (arp(7)). */
const SHARED_MS = 3500
/** No peer has this ID. */
const NO_PEER = 0

/** What waits for one peer. */
export class SendQueue {
  /** The position in {@link SendQueues.all}. */
  readonly index: number
  /** The peer's signed ID. */
  peer = 0
  isUsed = false
  bytes = 0
  /** Bytes that have left, less those by which waiting batches have grown. The reader resets the count. */
  drainedBytes = 0

  constructor(index: number) {
    this.index = index
  }
}

/** What one socket holds for one peer. */
class Charge {
  socket = 0
  queue: SendQueue
  bytes = 0
  /** The last reading of the whole socket. */
  socketBytes = 0

  constructor(queue: SendQueue) {
    this.queue = queue
  }

  add(bytes: number): void {
    this.bytes += bytes
    this.queue.bytes += bytes
  }
}

export class SendQueues {
  readonly all: readonly SendQueue[] = Array.from({ length: MAX_QUEUES }, (_, index) => new SendQueue(index))
  /** No queue from this index on is in use. */
  end = 0
  /** When the present turn began. Set by the owner. */
  nowMs = Number.NEGATIVE_INFINITY
  /** Set by the owner while it must send all that it has, however much waits. */
  isDraining = false
  readonly #read: (socket: number) => number
  /** For each socket: the peer of its last send, and until when it may still hold the bytes of another peer. */
  readonly #lastPeer: Int32Array
  readonly #sharedUntilMs: Float64Array
  readonly #charges = Array.from({ length: MAX_CHARGES }, () => new Charge(this.all[0]!))
  #chargeCount = 0
  #unwatchedBytes = 0
  #bytesBeforeSend = 0

  /** `read` returns the bytes that are charged to one of so many `sockets`, by its index. */
  constructor(sockets: number, read: (socket: number) => number) {
    this.#read = read
    this.#lastPeer = new Int32Array(sockets)
    this.#sharedUntilMs = new Float64Array(sockets)
  }

  /** Returns whether the sends of a batch of that size must be reported, one peer at a time. */
  watches(batchBytes: number): boolean {
    this.#unwatchedBytes += batchBytes
    if (this.end === 0 && this.#unwatchedBytes < UNWATCHED_BYTES) return false
    this.#unwatchedBytes = 0
    return true
  }

  beforeSend(socket: number, peer: number): void {
    const socketBytes = this.#read(socket)
    this.#bytesBeforeSend = socketBytes
    for (let index = 0; index < this.#chargeCount; index++) {
      const charge = this.#charges[index]!
      if (charge.socket === socket) this.#update(charge, socketBytes)
    }
    // What waits before the first send is a predecessor's, and probably continues the same flow.
    if (socketBytes === 0 || this.#lastPeer[socket] === NO_PEER) this.#sharedUntilMs[socket] = Number.NEGATIVE_INFINITY
    else if (peer !== this.#lastPeer[socket]) this.#sharedUntilMs[socket] = this.nowMs + SHARED_MS
    this.#lastPeer[socket] = peer
  }

  /**
   * True if the socket of the present send holds more than the scheduler allows, because it is shared or the backlog has no
   * memory. Its frames must then leave one by one, so that the qdisc's own limit counts each of them.
   */
  get isOverfull(): boolean {
    return this.#bytesBeforeSend >= MAX_SEND_QUEUE_BYTES && !this.isDraining
  }

  afterSend(socket: number, peer: number): void {
    const socketBytes = this.#read(socket)
    const addedBytes = socketBytes - this.#bytesBeforeSend
    if (addedBytes <= 0) return
    let own: Charge | null = null
    for (let index = 0; index < this.#chargeCount; index++) {
      const charge = this.#charges[index]!
      if (charge.socket !== socket) continue
      charge.socketBytes = socketBytes
      if (charge.queue.peer === peer) own = charge
    }
    own ??= this.#addCharge(socket, peer, socketBytes)
    own?.add(addedBytes)
  }

  /** Reads the sockets on which something waits. */
  refresh(): void {
    const charges = this.#charges
    for (let index = this.#chargeCount - 1; index >= 0; index--) {
      const charge = charges[index]!
      this.#update(charge, this.#read(charge.socket))
      if (charge.bytes > 0) continue
      this.#chargeCount -= 1
      charges[index] = charges[this.#chargeCount]!
      charges[this.#chargeCount] = charge
    }
  }

  /** Returns the queue of a peer, or `null` if it is not followed. */
  of(peer: number): SendQueue | null {
    for (let index = 0; index < this.end; index++) {
      const queue = this.all[index]!
      if (queue.isUsed && queue.peer === peer) return queue
    }
    return null
  }

  /** Stops following a queue that the last {@link refresh} has found empty. */
  forget(queue: SendQueue): void {
    queue.isUsed = false
    queue.drainedBytes = 0
    while (this.end > 0 && !this.all[this.end - 1]!.isUsed) this.end -= 1
  }

  #addCharge(socket: number, peer: number, socketBytes: number): Charge | null {
    if (this.#chargeCount === MAX_CHARGES) return null
    const queue = this.of(peer) ?? this.#addQueue(peer)
    if (queue === null) return null
    const charge = this.#charges[this.#chargeCount]!
    this.#chargeCount += 1
    charge.socket = socket
    charge.queue = queue
    charge.socketBytes = socketBytes
    return charge
  }

  #addQueue(peer: number): SendQueue | null {
    for (let index = 0; index < MAX_QUEUES; index++) {
      const queue = this.all[index]!
      if (queue.isUsed) continue
      queue.isUsed = true
      queue.peer = peer
      this.end = Math.max(this.end, index + 1)
      return queue
    }
    return null
  }

  /** Takes a reading of the charge's socket between two sends. */
  #update(charge: Charge, socketBytes: number): void {
    const { socket, queue } = charge
    const drainedBytes = charge.socketBytes - socketBytes
    charge.socketBytes = socketBytes
    const isAlone = this.nowMs >= this.#sharedUntilMs[socket]! && queue.peer === this.#lastPeer[socket]
    const bytes = isAlone ? socketBytes : Math.max(charge.bytes - Math.max(drainedBytes, 0), 0)
    queue.drainedBytes += isAlone ? drainedBytes : charge.bytes - bytes
    charge.add(bytes - charge.bytes)
  }
}
