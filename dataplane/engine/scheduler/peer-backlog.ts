// The packets for one peer that wait for the network card, and how much the present turn may still send to that peer.

import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import type { SendQueue } from '../../driver/send-queues.ts'
import type { ChunkPool } from '../../memory/record-queue.ts'
import { RecordQueue } from '../../memory/record-queue.ts'
import { CardLimit, MAX_LIMIT_BYTES, type QueueReading, RESERVED_BYTES } from './card-limit.ts'
import type { TrafficMeter } from './traffic-meter.ts'

/** So many datagrams may wait for any length of time, as in the FIFO of a card. */
const FLOOD_FRAMES = 1000
/** More may wait for this time, because a pod sends a burst faster into a TUN than through the kernel's VXLAN. */
const BURST_MS = 250
/** The round of a long queue may last for seconds, in which even pings add up to more than a small flow. */
const PERIOD_MS = 100
/**
 * The backlog leaves in portions of this part of the limit, one in each turn. Smaller portions would cost more sends. Larger ones
 * would let the queue run empty, because the frames of one send leave it together.
 */
const PORTIONS = 4

export class PeerBacklog {
  readonly queue: SendQueue
  readonly limit: CardLimit
  readonly records: RecordQueue
  heldBytes = 0
  /** The waiting frames that are not TCP. */
  heldDatagrams = 0
  /** The segments of the first record that have already left. */
  sentSegments = 0
  /** What the present turn may still send: of bulk, and of packets that overtake it. */
  bulkRoom = MAX_LIMIT_BYTES
  overtakingRoom = MAX_LIMIT_BYTES
  /** True if the next turn will have room for another portion at once. */
  hasMoreRoom = false
  /** Counts the periods for which a small flow gets an allowance. One ends with each round, and after PERIOD_MS. */
  period = 0
  readonly #clock: TrafficMeter
  readonly #reading: QueueReading = {
    queuedBytes: 0,
    bulkBytes: 0,
    drainedBytes: 0,
    drainedOfAllBytes: 0,
    isHolding: false,
  }
  /** The bytes that have overtaken the backlog in the present round, and in the last one. */
  #overtakingBytes = 0
  #lastOvertakingBytes = 0
  /** When a turn last found few datagrams waiting. */
  #roomyMs = Number.NEGATIVE_INFINITY

  constructor(queue: SendQueue, pool: ChunkPool, clock: TrafficMeter) {
    this.queue = queue
    this.limit = new CardLimit(clock)
    this.records = new RecordQueue(pool)
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.records.count === 0
  }

  /** True if datagrams have kept arriving faster than they leave. */
  get isFlooded(): boolean {
    return this.heldDatagrams >= FLOOD_FRAMES && this.#clock.nowMs - this.#roomyMs >= BURST_MS
  }

  /** Prepares the empty backlog for another peer. */
  reset(): void {
    this.limit.reset()
    this.bulkRoom = MAX_LIMIT_BYTES
    this.overtakingRoom = MAX_LIMIT_BYTES
  }

  /** Takes the new reading of the queue at the start of a turn. */
  update(drainedOfAllBytes: number): void {
    const { queue, limit } = this
    const { round } = limit
    const reading = this.#reading
    reading.queuedBytes = queue.bytes
    reading.bulkBytes = this.#bulkBytes()
    reading.drainedBytes = queue.drainedBytes
    reading.drainedOfAllBytes = drainedOfAllBytes
    reading.isHolding = !this.isEmpty
    limit.update(reading)
    queue.drainedBytes = 0
    this.period = (limit.round + Math.floor(this.#clock.nowMs / PERIOD_MS)) & 0xffff
    if (limit.round !== round) {
      this.#lastOvertakingBytes = this.#overtakingBytes
      this.#overtakingBytes = 0
    }
    // A flood hovers around FLOOD_FRAMES, and must not get a new allowance each time that it dips below.
    if (this.heldDatagrams < FLOOD_FRAMES / 2) this.#roomyMs = this.#clock.nowMs
  }

  /** Sets the room of the turn. `sharedRoom` is what the limit for all peers together leaves to this one. */
  setRoom(sharedRoom: number): void {
    const room = Math.min(this.limit.bytes - this.#bulkBytes(), sharedRoom)
    const portion = Math.min((this.limit.bytes / PORTIONS) | 0, MAX_DATAGRAM_BYTES)
    const isPortioned = portion < MAX_DATAGRAM_BYTES
    if (room < portion && !this.isEmpty) this.bulkRoom = 0
    else this.bulkRoom = isPortioned ? Math.min(room, portion) : room
    this.hasMoreRoom = room - this.bulkRoom >= portion
    this.overtakingRoom = Math.max(sharedRoom, RESERVED_BYTES - this.#overtakingBytes)
  }

  countBulk(bytes: number): void {
    this.bulkRoom -= bytes
  }

  countOvertaking(bytes: number): void {
    this.#overtakingBytes += bytes
    this.overtakingRoom -= bytes
  }

  /** Overtaking packets do not count against the limit, so that many small flows cannot starve the backlog. */
  #bulkBytes(): number {
    return Math.max(this.queue.bytes - this.#lastOvertakingBytes, 0)
  }
}
