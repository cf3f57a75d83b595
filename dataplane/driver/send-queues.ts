// How many of a worker's bytes wait below its sockets, for each peer: in a qdisc, in the card, or for a neighbour's address.
//
// The kernel charges a datagram to its socket until the card has sent it, and SIOCOUTQ reads that charge (udp(7)). Readings before
// and after a send show what it has added. The sum of all additions, less the present charge, is the *position* up to which the
// socket's bytes have left. The workers add to one sum, so each finds its own sends among those of the others.
//
// That holds while a socket's bytes leave in their order, which is not so if it serves two peers and one of them is dead or slow.
// Two rules keep such a peer's bytes off the account of the other:
//
// - A send to such a *mixed* socket is taken to wait only behind the bytes for its own peer. This guess can be too low. So it is
//   made only while few sockets hold bytes. With many, mixed sockets are common, and the next rule finds what is stuck.
// - A send that a later one has *overtaken* does not wait in the card's FIFO. It no longer counts towards the total, nor at all
//   if its socket is mixed.
//
// All sizes are the kernel's. They add a few hundred bytes to each send, and grow when the kernel segments a batch.
import { MAX_DATAGRAM_BYTES } from './send-batch.ts'
import { type SharedSends, SOCKET, sharedSendsOf } from './shared-sends.ts'

/** The most that the workers leave waiting below their sockets: about the 1,000 full frames that the FIFO of a card holds. */
export const MAX_SEND_QUEUE_BYTES = 1_400_000
/** More sends than this limit allows even for small packets. */
const MAX_SENDS = 2048
/** While nothing waits, so many bytes may be sent without a reading. That spares small packets two system calls. */
const UNWATCHED_BYTES = 8000
const MANY_SOCKETS = 16

/** What waits for one peer. */
export class SendQueue {
  bytes = 0
  /** Bytes that have left. The reader resets the count, and also `isGuess`. */
  drainedBytes = 0
  /** True if some of these may have been the bytes of another peer. */
  isGuess = false
  /** The times of the oldest send that waits, and of the last send. */
  oldestMs = Number.POSITIVE_INFINITY
  newestMs = Number.NEGATIVE_INFINITY
}

/** A send of which bytes still wait. */
class Send {
  queue: SendQueue | null = null
  socket = 0
  bytes = 0
  /** The socket's position at which it has left. */
  end = 0
  isGuess = false
  atMs = Number.NEGATIVE_INFINITY
}

export class SendQueues {
  readonly shared: SharedSends
  /** This worker's bytes that wait and have not been overtaken. */
  bytes = 0
  /** When the oldest of them were sent. */
  oldestMs = Number.POSITIVE_INFINITY

  // Set by the owner.
  queueOf: (peer: number) => SendQueue = () => new SendQueue()
  /** When the present turn began. */
  nowMs = Number.NEGATIVE_INFINITY
  watchesAll = false
  /** True while the owner must send all that it has, however much waits. */
  isDraining = false

  readonly #read: (socket: number) => number
  /** For each socket: its cells in {@link SOCKET}, and its charge and position at the last reading. */
  readonly #cells: readonly Int32Array[]
  readonly #charges: Int32Array
  readonly #positions: Int32Array
  /** The sum of the charges, and the number of sockets that have one. */
  #chargedBytes = 0
  #busySockets = 0
  /** In the order of their calls. The first `#overtakenSends` have been overtaken. The objects behind `#count` are spare. */
  readonly #sends: Send[] = []
  #count = 0
  #overtakenSends = 0
  #overtakenBytes = 0
  #unwatchedBytes = 0
  #isWatching = false

  /** `read` returns the bytes that are charged to one of so many `sockets`, by its index. */
  constructor(sockets: number, read: (socket: number) => number, shared = sharedSendsOf(1, sockets)[0]!) {
    this.shared = shared
    this.#read = read
    this.#charges = new Int32Array(sockets)
    this.#positions = new Int32Array(sockets)
    this.#cells = Array.from({ length: sockets }, (_, socket) => {
      const cells = shared.sockets.subarray(socket * SOCKET.cells, (socket + 1) * SOCKET.cells)
      return cells.length > 0 ? cells : new Int32Array(SOCKET.cells)
    })
  }

  /** Returns whether the sends of a batch of that size are watched. Each must then go to one peer. */
  beginBatch(batchBytes: number): boolean {
    this.#unwatchedBytes += batchBytes
    this.#isWatching = this.watchesAll || this.#unwatchedBytes >= UNWATCHED_BYTES
    if (this.#isWatching) this.#unwatchedBytes = 0
    return this.#isWatching
  }

  beforeSend(socket: number, peer: number): void {
    const cells = this.#cells[socket]!
    // What waits before the first send is a predecessor's, and probably continues the same flow.
    if (cells[SOCKET.lastPeer] !== peer && cells[SOCKET.lastPeer] !== 0) cells[SOCKET.isMixed] = 1
    cells[SOCKET.lastPeer] = peer
    if (!this.#isWatching) return
    // While the card keeps up, only another worker could have charged the socket.
    const isEmpty = !this.watchesAll && this.#chargedBytes === 0 && this.shared.workers === 1
    if (isEmpty || this.#readSocket(socket) === 0) cells[SOCKET.isMixed] = 0
  }

  /**
   * True if the sockets hold more than the scheduler allows, because of guesses or because the backlog has no memory. Frames must
   * then leave one by one, so that the qdisc's own limit counts each of them.
   */
  get isOverfull(): boolean {
    return this.#chargedBytes - this.#overtakenBytes > MAX_SEND_QUEUE_BYTES + MAX_DATAGRAM_BYTES && !this.isDraining
  }

  afterSend(socket: number, peer: number): void {
    if (!this.#isWatching) return
    const charge = this.#read(socket)
    const bytes = charge - this.#charges[socket]!
    this.#setCharge(socket, charge)
    if (charge === 0) this.#overtakenSends = this.#count
    if (bytes <= 0 && !this.watchesAll) return
    const queue = this.queueOf(peer)
    queue.newestMs = this.nowMs
    if (bytes <= 0) return
    const cells = this.#cells[socket]!
    const end = (Atomics.add(cells, SOCKET.addedBytes, bytes) + bytes) | 0
    if (this.#count === MAX_SENDS) return
    if (this.#count === this.#sends.length) this.#sends.push(new Send())
    const send = this.#sends[this.#count]!
    send.queue = queue
    send.socket = socket
    send.bytes = bytes
    send.isGuess = cells[SOCKET.isMixed] === 1 && this.#busySockets < MANY_SOCKETS
    send.end = send.isGuess ? (this.#endOf(queue, socket) + bytes) | 0 : end
    send.atMs = this.nowMs
    this.#count += 1
    this.bytes += bytes
    if (queue.bytes === 0) queue.oldestMs = this.nowMs
    queue.bytes += bytes
  }

  /** Reads the sockets on which something waits, and updates the queues of the peers. */
  refresh(): void {
    if (this.#chargedBytes === 0 && this.#count === 0) return
    for (let socket = 0; socket < this.#charges.length; socket++)
      if (this.#charges[socket]! > 0) this.#readSocket(socket)
    this.bytes = 0
    this.#overtakenBytes = 0
    for (let index = this.#count - 1; index >= 0; index--) this.#update(index)
    this.#removeFinishedSends()
  }

  /** Returns the socket's charge. The sum is read first, so that another worker's send cannot advance the position. */
  #readSocket(socket: number): number {
    const addedBytes = Atomics.load(this.#cells[socket]!, SOCKET.addedBytes)
    const charge = this.#read(socket)
    this.#setCharge(socket, charge)
    this.#positions[socket] = addedBytes - charge
    return charge
  }

  #setCharge(socket: number, charge: number): void {
    const before = this.#charges[socket]!
    this.#charges[socket] = charge
    this.#chargedBytes += charge - before
    this.#busySockets += Math.sign(charge) - Math.sign(before)
  }

  /** Returns the position at which the peer's present bytes will have left the socket. */
  #endOf(queue: SendQueue, socket: number): number {
    let end = this.#positions[socket]!
    for (let index = 0; index < this.#count; index++) {
      const send = this.#sends[index]!
      if (send.queue === queue && send.socket === socket) end = (end + this.#bytesLeftOf(send)) | 0
    }
    return end
  }

  #bytesLeftOf({ socket, end, bytes }: Send): number {
    if (this.#charges[socket] === 0) return 0
    return Math.min(Math.max((end - this.#positions[socket]!) | 0, 0), bytes)
  }

  /** Updates a send, after all later ones. */
  #update(index: number): void {
    const send = this.#sends[index]!
    const queue = send.queue!
    const isOvertaken = index < this.#overtakenSends
    const isWrittenOff = isOvertaken && !send.isGuess && this.#cells[send.socket]![SOCKET.isMixed] === 1
    const bytes = isWrittenOff ? 0 : this.#bytesLeftOf(send)
    queue.bytes -= send.bytes - bytes
    queue.drainedBytes += send.bytes - bytes
    queue.isGuess ||= send.isGuess
    send.bytes = bytes
    if (bytes > 0) queue.oldestMs = send.atMs
    if (bytes > 0 && !isOvertaken) this.oldestMs = send.atMs
    if (isOvertaken) this.#overtakenBytes += bytes
    else this.bytes += bytes
    if (bytes === 0 && !isOvertaken && !send.isGuess) this.#overtakenSends = index
  }

  #removeFinishedSends(): void {
    const sends = this.#sends
    let kept = 0
    let overtaken = 0
    for (let index = 0; index < this.#count; index++) {
      const send = sends[index]!
      if (send.bytes === 0) continue
      if (index < this.#overtakenSends) overtaken += 1
      sends[index] = sends[kept]!
      sends[kept] = send
      kept += 1
    }
    this.#count = kept
    this.#overtakenSends = overtaken
  }
}
