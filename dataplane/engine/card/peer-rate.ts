// The rate at which a peer's bytes leave the queue below the sockets.
//
// While that queue never runs empty, the peer's path is the bottleneck, and the queue drains at the peer's rate. If the queue runs
// empty at once while packets wait in the backlog, the worker has come too late, or the path has become faster. The estimate then
// grows at once, and shrinks again slowly.
import { MAX_SEND_QUEUE_BYTES, type SendQueue } from '../../driver/send-queues.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'
import { MIN_DEPTH_MS } from './queue-depth.ts'

/** The rate is measured over at least this time. */
const SAMPLE_MS = 16
/** In that time the estimate falls by this factor at most. */
const DECAY = 0.97
const GROWTH = 1.25
/** A lower estimate grows from this rate, which is one frame in the shortest queue. Bytes per millisecond. */
const MIN_GROWN = 500
/** At this rate even the shortest queue reaches the bound, so the peer needs no limit. */
const UNKNOWN = Math.ceil(MAX_SEND_QUEUE_BYTES / MIN_DEPTH_MS)
/** A peer is idle if nothing has left for this time. Bytes that have waited meanwhile are stuck, and show no rate. */
const IDLE_MS = 1000

export class PeerRate {
  bytesPerMs = UNKNOWN
  readonly #clock: TrafficMeter
  #readingMs = Number.NEGATIVE_INFINITY
  #drainedMs = Number.NEGATIVE_INFINITY
  #sampleStartMs = Number.POSITIVE_INFINITY
  #sampleBytes = 0

  constructor(clock: TrafficMeter) {
    this.#clock = clock
  }

  get isKnown(): boolean {
    return this.bytesPerMs < UNKNOWN
  }

  /** True if the next transfer to this peer would profit from what has been learnt. */
  get isWorthKeeping(): boolean {
    return this.isKnown && this.#clock.nowMs - this.#drainedMs < IDLE_MS
  }

  reset(): void {
    this.bytesPerMs = UNKNOWN
    this.#sampleStartMs = Number.POSITIVE_INFINITY
  }

  /** Takes the reading of a turn. `isHolding` says that packets for this peer wait for the card. */
  update(queue: SendQueue, isHolding: boolean): void {
    const { nowMs } = this.#clock
    const { bytes, drainedBytes } = queue
    // Beside many other peers, a peer's only frame takes long to leave, and the card is busy although this queue runs empty.
    const hasLeftAtOnce = this.#readingMs - queue.newestMs < MIN_DEPTH_MS
    this.#readingMs = nowMs
    const isStuck = nowMs - Math.max(queue.oldestMs, this.#drainedMs) >= IDLE_MS
    if (drainedBytes > 0) this.#drainedMs = nowMs
    const elapsedMs = nowMs - this.#sampleStartMs
    const hasWaited = bytes > 0 || (drainedBytes > 0 && !hasLeftAtOnce)
    if (hasWaited && isStuck) this.bytesPerMs = UNKNOWN
    else if (!hasWaited && isHolding && hasLeftAtOnce) {
      this.bytesPerMs = Math.min(GROWTH * Math.max(this.bytesPerMs, MIN_GROWN), UNKNOWN)
    } else if ((hasWaited || isHolding) && elapsedMs >= 0) {
      this.#sampleBytes += drainedBytes
      // A sample ends when bytes have just left, because they leave in lumps of up to a whole batch.
      if (drainedBytes === 0 || elapsedMs < SAMPLE_MS) return
      const decayed = this.isKnown ? DECAY ** (elapsedMs / SAMPLE_MS) * this.bytesPerMs : 0
      this.bytesPerMs = Math.min(Math.max(this.#sampleBytes / elapsedMs, decayed), UNKNOWN)
    }
    this.#sampleStartMs = nowMs
    this.#sampleBytes = 0
  }
}
