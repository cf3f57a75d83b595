// The one place where the packets of a direction wait: for the worker, and outbound also for the network card (card/card.ts).
//
// In a turn the worker first empties the kernel's queue. The packets of sparse flows pass at once, and the others join the queue
// of their flow. The turn then releases a part of what waits, for which the flows take turns (lane.ts). So a request overtakes a
// download, and no packet overtakes its own flow.
//
// As in fq_codel, each flow pays for its own queue, with the packet at its head:
//
// 1. A flow whose packets wait for TARGET_MS gets a congestion signal. So does a long flow when memory runs low.
// 2. Datagrams may ignore signals. If their queue still grows when a FIFO would long have delivered a burst, they are a flood, and
//    those that the card has kept waiting for TARGET_MS are dropped. So are the packets of new flows, while more flows wait than
//    a FIFO holds packets.
// 3. When the memory is full, the longest flow loses packets. If only the worker is too slow, it stops reading instead, and the
//    packets wait in the kernel, unless the longest flow has been sending datagrams too fast for TARGET_MS.
//
// A worker empties its backlog before it stops, changes its MTU, or hands over to a successor.

import { MAX_SEND_QUEUE_BYTES } from '../../driver/send-queues.ts'
import { BLOCK_BYTES, BlockPool } from '../../memory/block-pool.ts'
import { DOUBLE_ZERO } from '../../memory/double.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { PROTOCOL_TCP } from '../../wire/ipv4.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { QUANTUM_BYTES, UNLIMITED_BYTES } from './budget.ts'
import { Chain } from './chain.ts'
import { canCarrySignal, type Verdict } from './congestion-signal.ts'
import { FlowTable } from './flow-table.ts'
import type { Flow, Lane } from './lane.ts'
import type { TrafficMeter } from './traffic-meter.ts'

/** A turn reads no more than this, so that the other direction runs as well. */
const TURN_BYTES = 1_500_000
const TURN_READS = 1024
/** A turn drops no more than this, so that reading a flood leaves time to forward. */
const MAX_DROPPED_BYTES = 4 * QUANTUM_BYTES
/** The usual length of a card's queue. */
const FIFO_PACKETS = 1000

/** With this much queue, CUBIC still fills a path with 200 ms of round trip. */
export const TARGET_MS = 100
/** A sender's reaction shows only after its waiting packets have left, so it is spared for this multiple of their wait. */
const SPARED_WAITS = 4
/** Three more segments must follow a dropped one, so that TCP repairs the loss without a timeout (RFC 5681 §3.2). */
const SIGNAL_BYTES = 4 * 1500
/** A flow counts as a flood for this time after its last drop. */
const FLOOD_MS = 1000
/** The shares of the memory from which it runs low, from which it is full, and from which a turn stops reading. */
const LOW_SHARE = 0.6
const FULL_SHARE = 0.8
const MAX_SHARE = 0.92
/** The frames of one GRO batch may belong to many flows, and then need so many blocks. */
const BLOCKS_PER_READ = 3

/** Offsets in a record. The engine may write a tunnel header over the fields of a record that it has been given. */
const RECORD = { next: 0, length: 4, arrivalMs: 8, canCarrySignal: 16, content: 24 } as const

export class Backlog {
  /** What the engine must do with the packet of the last {@link next}. */
  verdict: Verdict = 'pass'
  /** While this is set, a turn releases packets whatever the room, and drops none. */
  isDraining = false
  readonly #view: DataView
  readonly #clock: TrafficMeter
  readonly #pool: BlockPool
  readonly #hasher: FlowHasher
  readonly #table = new FlowTable()
  /** The lanes in which flows wait. They take turns too. */
  readonly #lanes = new Chain<Lane>()
  #waitingFlows = 0
  #waitingBytes = 0
  #totalReleasedBytes = DOUBLE_ZERO
  /** The flow that pays for a full memory, and the bytes that it keeps before the longest flow is searched again. */
  #longest: Flow | null = null
  #longestKeepsBytes = 0

  // The present turn.
  #quantumBytes = QUANTUM_BYTES
  #beganEmpty = true
  #reads = 0
  #readBytes = 0
  #addedBytes = 0
  #releasedBytes = 0
  #droppedBytes = 0

  /** `clock` has the time of the turn. With a `maxBytes` of 0, all packets move in the order of their arrival. */
  constructor(memory: PacketMemory, maxBytes: number, clock: TrafficMeter) {
    this.#view = memory.view
    this.#clock = clock
    this.#pool = new BlockPool(memory, maxBytes < 2 * BLOCKS_PER_READ * BLOCK_BYTES ? 0 : maxBytes)
    this.#hasher = new FlowHasher(memory.view)
  }

  get isEmpty(): boolean {
    return this.#waitingFlows === 0
  }

  get waitingFlows(): number {
    return this.#waitingFlows
  }

  /** True if packets can wait here at all. */
  get hasMemory(): boolean {
    return this.#pool.blocks > 0
  }

  /** A turn releases `quantumBytes`, or as much as has overtaken the backlog, so that many short flows cannot starve it. */
  beginTurn(quantumBytes = QUANTUM_BYTES): void {
    this.verdict = 'pass'
    this.#quantumBytes = quantumBytes
    this.#beganEmpty = this.isEmpty
    this.#longest = null
    this.#reads = 0
    this.#readBytes = 0
    this.#addedBytes = 0
    this.#releasedBytes = 0
    this.#droppedBytes = 0
  }

  /** How many more super-packets or GRO batches the turn may read at once. */
  get readsLeft(): number {
    if (this.#readBytes >= TURN_BYTES || this.#releasedBytes + this.#droppedBytes > 0) return 0
    const left = TURN_READS - this.#reads
    if (!this.hasMemory) return left
    return !this.isEmpty && this.#usesShare(MAX_SHARE)
      ? 0
      : Math.min(left, (this.#pool.freeBlocks / BLOCKS_PER_READ) | 0)
  }

  countRead(bytes: number): void {
    this.#reads += 1
    this.#readBytes += bytes
  }

  /** False while no packet can have to wait for the worker, so that a worker that keeps up does not look at flows. */
  get isBehind(): boolean {
    return !this.isEmpty || this.#readBytes > QUANTUM_BYTES
  }

  /** Returns a signed number. It must see each first fragment, also one that passes, to know the flow of the others. */
  hashOf(packet: InnerPacket): number {
    return this.#hasher.hashOf(packet)
  }

  /** Returns `null` if `bytes` of the flow with that hash may pass now. Otherwise returns the flow, for {@link push}. */
  flowToWaitIn(lane: Lane, hash: number, bytes: number): Flow | null {
    const flow = this.#pool.freeBlocks > 0 ? this.#table.find(hash) : null
    if (flow !== null) return lane.tryToPass(flow, bytes) ? null : flow
    lane.budget.spend(bytes)
    return null
  }

  /** Where the next {@link push} puts a record of more than half a block. Such a packet need not be copied if it is read there. */
  get nextLargeAt(): number {
    return this.#pool.nextBlockAt + RECORD.content
  }

  /** Appends a record that begins with `packet` to the flow's queue. Returns the offset of its `length` bytes, for the caller to fill. */
  push(lane: Lane, flow: Flow, packet: InnerPacket, length: number): number {
    const view = this.#view
    const record = this.#pool.take(RECORD.content + length)
    view.setInt32(record + RECORD.length, length, true)
    view.setFloat64(record + RECORD.arrivalMs, this.#clock.nowMs, true)
    view.setUint8(record + RECORD.canCarrySignal, canCarrySignal(packet) ? 1 : 0)
    if (flow.lane === null) this.#beginToWait(lane, flow, record)
    else view.setInt32(flow.lastRecord + RECORD.next, record, true)
    flow.isTcp = packet.protocol === PROTOCOL_TCP
    flow.lastRecord = record
    flow.bytes += length
    this.#waitingBytes += length
    this.#addedBytes += length
    if (flow.bytes > flow.maxBytes && this.#hasOutlastedBurst(flow)) flow.floodsUntilMs = this.#clock.nowMs + FLOOD_MS
    flow.maxBytes = Math.max(flow.maxBytes, flow.bytes)
    return record + RECORD.content
  }

  /** Returns the flow whose first record the turn releases next, and sets the {@link verdict}. Returns `null` at the end of the turn. */
  next(): Flow | null {
    this.verdict = 'pass'
    if (this.isEmpty) return null
    if (this.#droppedBytes < MAX_DROPPED_BYTES && this.#usesShare(FULL_SHARE) && !this.isDraining) {
      const longest = this.#longestFlow()
      const isFlood = !longest.isTcp && this.#clock.nowMs - longest.emptyMs >= TARGET_MS
      if (isFlood || this.hasWaitedForCard(longest)) return this.#toDrop(longest)
    }
    const passedBytes = this.#readBytes - this.#addedBytes
    const allowed = this.#beganEmpty ? this.#quantumBytes - passedBytes : Math.max(this.#quantumBytes, passedBytes)
    if (this.#releasedBytes >= allowed) return null
    for (let left = this.#lanes.length; left > 0; left--) {
      const lane = this.#lanes.first!
      const flow = lane.nextFlow()
      if (this.isDraining) return flow
      const newcomer = this.#waitingFlows > FIFO_PACKETS ? lane.newcomers.first : null
      if (newcomer !== null && this.#isOverdue(newcomer)) return this.#toDrop(newcomer)
      if (lane.room > 0) return this.#check(flow)
      this.#lanes.rotate()
    }
    return null
  }

  /** Returns what the next flow of the lane may still send in this turn. */
  roomOf(lane: Lane): number {
    return this.isDraining ? UNLIMITED_BYTES : lane.room
  }

  firstAt(flow: Flow): number {
    return flow.firstRecord + RECORD.content
  }

  firstLength(flow: Flow): number {
    return this.#view.getInt32(flow.firstRecord + RECORD.length, true)
  }

  /** Returns whether the card has held the flow back since its first record arrived. */
  hasWaitedForCard(flow: Flow): boolean {
    return flow.lane!.budget.heldMs >= this.#arrivalMs(flow)
  }

  #arrivalMs(flow: Flow): number {
    return this.#view.getFloat64(flow.firstRecord + RECORD.arrivalMs, true)
  }

  #isOverdue(flow: Flow): boolean {
    return this.#clock.nowMs - this.#arrivalMs(flow) >= TARGET_MS && this.hasWaitedForCard(flow)
  }

  /** Releases `bytes` of the flow's first record, but not its last ones. */
  releasePart(flow: Flow, bytes: number): void {
    const lane = flow.lane!
    flow.sentBytes += bytes
    flow.bytes -= bytes
    this.#waitingBytes -= bytes
    if (this.verdict !== 'pass' && this.verdict !== 'signal') {
      this.#droppedBytes += bytes
      return
    }
    lane.releasedMs = this.#clock.nowMs
    this.#releasedBytes += bytes
    this.#totalReleasedBytes += bytes
    if (lane.countReleased(flow, bytes)) this.#lanes.rotate()
  }

  /** Releases the rest of the flow's first record. Its bytes stay until the next turn, because a turn reads nothing once it releases. */
  release(flow: Flow): void {
    const record = flow.firstRecord
    const length = this.firstLength(flow)
    this.releasePart(flow, length - flow.sentBytes)
    flow.sentBytes = 0
    flow.sentSegments = 0
    this.#pool.giveBack(record, RECORD.content + length)
    if (record === flow.lastRecord) this.#endWait(flow)
    else flow.firstRecord = this.#view.getInt32(record + RECORD.next, true)
  }

  #beginToWait(lane: Lane, flow: Flow, record: number): void {
    if (lane.flows === 0) this.#lanes.push(lane)
    lane.add(flow)
    flow.firstRecord = record
    flow.emptyMs = this.#clock.nowMs
    flow.emptyAtBytes = this.#totalReleasedBytes
    flow.maxBytes = 0
    flow.hasUsedTurn = false
    this.#waitingFlows += 1
  }

  #endWait(flow: Flow): void {
    const lane = flow.lane!
    lane.remove(flow)
    if (lane.flows === 0) this.#lanes.remove(lane)
    this.#waitingFlows -= 1
  }

  /** Returns whether datagrams still wait after their flow has had a turn, and after a full FIFO would have emptied. */
  #hasOutlastedBurst(flow: Flow): boolean {
    return !flow.isTcp && flow.hasUsedTurn && this.#totalReleasedBytes - flow.emptyAtBytes > MAX_SEND_QUEUE_BYTES
  }

  /** Applies rules 1 and 2 to the flow's first record. */
  #check(flow: Flow): Flow {
    const { nowMs } = this.#clock
    const waitedMs = nowMs - this.#arrivalMs(flow)
    const isFlood = nowMs < flow.floodsUntilMs && flow.firstRecord !== flow.lastRecord
    if (isFlood && this.#isOverdue(flow)) {
      flow.floodsUntilMs = nowMs + FLOOD_MS
      return this.#toDrop(flow)
    }
    const isLate = waitedMs >= TARGET_MS && !flow.lane!.budget.needsWholeWindows
    const isLong = this.#usesShare(LOW_SHARE) && flow.bytes * this.#waitingFlows >= this.#waitingBytes
    const mayPay = flow.bytes > SIGNAL_BYTES && nowMs > flow.sparedUntilMs
    if ((isLate || isLong) && mayPay && this.#view.getUint8(flow.firstRecord + RECORD.canCarrySignal) === 1) {
      this.verdict = 'signal'
      flow.sparedUntilMs = nowMs + SPARED_WAITS * waitedMs
    }
    return flow
  }

  #toDrop(flow: Flow): Flow {
    this.verdict = this.hasWaitedForCard(flow) ? 'card-full' : 'backlog-full'
    return flow
  }

  #usesShare(share: number): boolean {
    const { blocks, freeBlocks, usedBytes } = this.#pool
    return freeBlocks < BLOCKS_PER_READ || usedBytes > share * (blocks - BLOCKS_PER_READ) * BLOCK_BYTES
  }

  /** The search visits all flows, so its result serves until that flow has lost a part of its bytes. */
  #longestFlow(): Flow {
    if (this.#longest !== null && this.#longest.bytes > this.#longestKeepsBytes) return this.#longest
    let longest = this.#lanes.first!.nextFlow()
    for (let lane = this.#lanes.first; lane !== null; lane = lane.next) longest = lane.longestFlow(longest)
    this.#longest = longest
    this.#longestKeepsBytes = longest.bytes - (longest.bytes >> 3) - 1
    return longest
  }
}
