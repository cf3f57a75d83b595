// The scheduler of one direction. In a turn the worker empties the kernel's queue. Each flow may move one quantum at once, and
// the rest of it waits in the backlog, of which the turn then moves a part. So a request overtakes a download, and no packet
// overtakes its own flow. While the backlog is full, all packets wait in the kernel; heavy-flows.ts prevents that.
// A worker empties its backlog before it stops, changes its MTU, or hands over to a successor.

import type { PacketMemory } from '../../memory/packet-memory.ts'
import { ChunkPool, RecordQueue } from '../../memory/record-queue.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import { InnerPacket } from '../inner/inner-packet.ts'

/** The unit of the scheduler, a little less than a full super-packet. It is also the quantum while requests pass. */
export const SUPER_PACKET_BYTES = 60_000
/** A request waits for so much of a download; with less, the download needs more system calls. */
export const QUANTUM_BYTES = 3 * SUPER_PACKET_BYTES
/** A turn reads no more than this, so that the other direction runs as well. */
const TURN_BYTES = 1_500_000
const TURN_READS = 1024
/** Flows are told apart by so many values of their hash. A power of two. */
export const FLOWS = 4096
/** Each record begins with the number of its flow, in room that a tunnel header needs beyond the virtio-net header. */
const PREFIX_BYTES = 12
/** The shares of the memory from which heavy flows are slowed down, and from which a flood is dropped. */
const CROWDED_SHARE = 0.6
const FLOODED_SHARE = 0.8
/** A backlog that is crowded for so many turns holds no burst, but a flood. */
export const FLOOD_TURNS = 200
/** A turn drops no more than this, so that reading a flood leaves time to forward. */
const MAX_SHED_BYTES = 4 * QUANTUM_BYTES

export class Backlog {
  waitingBytes = 0
  /** All bytes that have ever left the backlog. */
  totalReleasedBytes = 0
  readonly #hasher: FlowHasher
  readonly #chunks: number
  #quantumBytes = QUANTUM_BYTES
  #crowdedTurns = 0
  readonly #view: DataView
  readonly #pool: ChunkPool
  readonly #records: RecordQueue
  readonly #packet = new InnerPacket()
  /** For each flow: its waiting bytes, the last turn in which it has moved bytes at once, and how many. */
  readonly #waitingOf = new Int32Array(FLOWS)
  readonly #turnOf = new Uint16Array(FLOWS)
  readonly #bytesOf = new Int32Array(FLOWS)
  #turn = 0
  /** True if records are left from an earlier turn. Otherwise their flows have had their quantum in this one. */
  #hasWaited = false
  /** What this turn has read, added to the backlog, taken from it, and dropped. */
  #reads = 0
  #readBytes = 0
  #addedBytes = 0
  #releasedBytes = 0
  #shedBytes = 0

  /** With a `maxBytes` of 0, all packets move in the order of their arrival. */
  constructor(memory: PacketMemory, maxBytes: number) {
    this.#view = memory.view
    this.#pool = new ChunkPool(memory, maxBytes)
    this.#records = new RecordQueue(this.#pool)
    this.#hasher = new FlowHasher(memory.view)
    this.#chunks = this.#pool.freeChunks
  }

  get isEmpty(): boolean {
    return this.#records.count === 0
  }

  /** As of the beginning of the turn. */
  get isCrowded(): boolean {
    return this.#crowdedTurns > 0
  }

  get isFlooded(): boolean {
    return (
      this.#crowdedTurns === FLOOD_TURNS &&
      this.#shedBytes < MAX_SHED_BYTES &&
      this.#usedChunks() >= FLOODED_SHARE * this.#chunks
    )
  }

  #usedChunks(): number {
    return this.#chunks - this.#pool.freeChunks
  }

  waitingBytesOf(flow: number): number {
    return this.#waitingOf[flow]!
  }

  beginTurn(quantumBytes = QUANTUM_BYTES): void {
    const isCrowded = !this.isEmpty && this.#usedChunks() >= CROWDED_SHARE * this.#chunks
    this.#crowdedTurns = isCrowded ? Math.min(this.#crowdedTurns + 1, FLOOD_TURNS) : 0
    this.#quantumBytes = quantumBytes
    this.#shedBytes = 0
    this.#turn = (this.#turn + 1) & 0xffff
    this.#hasWaited = !this.isEmpty
    this.#reads = 0
    this.#readBytes = 0
    this.#addedBytes = 0
    this.#releasedBytes = 0
  }

  /** How many more super-packets or GRO batches the turn may read at once. */
  get readsLeft(): number {
    if (this.#readBytes >= TURN_BYTES || this.#releasedBytes > 0) return 0
    const left = TURN_READS - this.#reads
    return this.#chunks > 0 ? Math.min(left, this.#pool.freeChunks) : left
  }

  /** False while no packet can have to wait, so that a worker that keeps up does not look at flows. */
  get isSorting(): boolean {
    return !this.isEmpty || (this.#chunks > 0 && this.#readBytes > QUANTUM_BYTES)
  }

  countRead(bytes: number): void {
    this.#reads += 1
    this.#readBytes += bytes
  }

  /** Released bytes that are dropped do not use up the quantum. */
  countShed(bytes: number): void {
    this.#shedBytes += bytes
  }

  /** Returns the number of the flow of the IP packet at `at`. Malformed packets count as one flow. */
  flowOf(at: number, length: number): number {
    const flaw = this.#packet.read(this.#view, at, length)
    return flaw === null ? this.#hasher.hashOf(this.#packet) & (FLOWS - 1) : 0
  }

  /** Charges `bytes` to the flow's quantum and returns true, or returns false if they must wait. */
  tryToPass(flow: number, bytes: number): boolean {
    const usedBytes = this.#turnOf[flow] === this.#turn ? this.#bytesOf[flow]! : 0
    if (this.#waitingOf[flow]! > 0 || usedBytes >= QUANTUM_BYTES) return false
    this.#turnOf[flow] = this.#turn
    this.#bytesOf[flow] = usedBytes + bytes
    return true
  }

  /** Where {@link push} would put a record of that length. */
  nextAt(length: number): number {
    return this.#records.nextAt(PREFIX_BYTES + length) + PREFIX_BYTES
  }

  /** Appends a record of that flow, and returns its offset for the caller to fill. */
  push(flow: number, length: number): number {
    const at = this.#records.push(PREFIX_BYTES + length)
    this.#view.setInt32(at, flow, true)
    this.#waitingOf[flow]! += length
    this.waitingBytes += length
    this.#addedBytes += length
    return at + PREFIX_BYTES
  }

  /** A turn releases one quantum, or as much as has overtaken the backlog, so that many short flows cannot starve it. */
  get mayRelease(): boolean {
    if (this.isEmpty || !this.#hasWaited) return false
    return this.#releasedBytes - this.#shedBytes < Math.max(this.#quantumBytes, this.#readBytes - this.#addedBytes)
  }

  get firstAt(): number {
    return this.#records.firstAt + PREFIX_BYTES
  }

  get firstLength(): number {
    return this.#records.firstLength - PREFIX_BYTES
  }

  /** Removes the first record. Its bytes stay until the next turn, because a turn reads nothing once it releases. */
  shift(): void {
    const length = this.firstLength
    this.#waitingOf[this.#view.getInt32(this.#records.firstAt, true)]! -= length
    this.waitingBytes -= length
    this.totalReleasedBytes += length
    this.#releasedBytes += length
    this.#records.shift()
  }
}
