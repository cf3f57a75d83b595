// Keeps the queue of a slow network card short.
//
// When pods send more than the card carries, a queue builds up below our sockets. It is often a plain FIFO, in which every
// request waits behind all the downloads. So a worker leaves only a few milliseconds of data there, and keeps the rest in a
// backlog (outbound/card-backlog.ts), where small flows overtake it and heavy flows get a congestion signal.
//
// This file decides how much may wait below the sockets. It does so for each peer, so that a dead peer or a slow tc class does
// not hold the other peers back. Its only input is how many bytes wait and how many have left (driver/send-queues.ts).
//
// 1. Never more waits than the kernel's VXLAN would queue. A qdisc cannot ensure that, because it counts a batch as one packet.
// 2. While the queue never runs empty, the card is the bottleneck, and the queue drains at the card's rate. The limit is then
//    CARD_MS at that rate.
// 3. If the queue runs empty while packets wait in the backlog, the worker has come too late, or the card has become faster.
//    The limit grows at once, and shrinks again slowly.
// 4. A short queue must not cost throughput. It does on cards that need a deeper one, such as Wi-Fi, and if other traffic shares
//    the FIFO, where each sender's rate follows its share of the queue. So the limit has a floor, which starts high. Twice a
//    second the limit is doubled for a moment. If that raises the rate, so does the floor; if not, the floor is halved
//    (limit-trials.ts).
// 5. If even a short queue takes long to drain, other traffic fills the FIFO. Holding back then gains nothing and would starve
//    the tunnel, so the limit is lifted for a while.
//
// The trials and the ends of those pauses fall on multiples of the host's monotonic clock. All peers, workers and daemons of a
// host thus change their limits together, and do not mistake each other for other traffic.
import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import { MAX_SEND_QUEUE_BYTES } from '../../driver/send-queues.ts'
import { LimitTrials } from './limit-trials.ts'
import type { TrafficMeter } from './traffic-meter.ts'

/** Bulk leaves this part of MAX_SEND_QUEUE_BYTES to the packets that overtake it. */
export const RESERVED_BYTES = 100_000
/** The limit while the card's rate is unknown. */
export const MAX_LIMIT_BYTES = MAX_SEND_QUEUE_BYTES - RESERVED_BYTES
/** The data in a short queue, in milliseconds. It must last while the worker sleeps. */
const CARD_MS = 3
/** The first floor, in milliseconds. It holds the two aggregates that a Wi-Fi card has in flight. */
const FIRST_FLOOR_MS = 12
/** Added to each limit: a few frames. They also make peers that share a card converge on equal shares. */
const BASE_BYTES = 5000
/** The rate is measured over at least this time. */
const SAMPLE_MS = 16
/** In that time the limit falls by this factor at most. */
const DECAY = 0.97
const GROWTH = 1.25
/** A short queue that takes so long to drain waits behind other traffic, or for a card below about 1.5 Mbit/s. */
const SLOW_ROUND_MS = 50
/** A pause lasts four times as long each time that the limit proves harmful again. */
const MIN_PAUSE_MS = 1000
const MAX_PAUSE_MS = 16_000
/** A limit that has done no harm for this time begins again with the shortest pause. */
const PROVEN_MS = 2000
/** A queue from which nothing has left for this time is idle or stuck. */
const IDLE_MS = 1000

/** The state of one peer's queue at the start of a turn. */
export interface QueueReading {
  /** What waits below the sockets, and the part of it that has not overtaken the backlog. */
  queuedBytes: number
  bulkBytes: number
  /** What has left since the last turn: for this peer, and for all peers that have a limit. */
  drainedBytes: number
  drainedOfAllBytes: number
  /** True if packets for this peer wait in the backlog. */
  isHolding: boolean
}

export class CardLimit {
  /** The bytes of bulk that may wait below the sockets. */
  bytes = MAX_LIMIT_BYTES
  /** Counts the rounds. A round ends when the bytes that waited at its start have left. */
  round = 0
  /** True while a queue that is far above the limit drains. It delays the queues of the other peers on this card. */
  isSettling = false
  readonly #clock: TrafficMeter
  readonly #trials: LimitTrials
  /** The limit by rules 2 and 3. */
  #shortBytes = MAX_LIMIT_BYTES
  #drainedMs = Number.NEGATIVE_INFINITY
  #sampleStartMs = Number.POSITIVE_INFINITY
  #sampleBytes = 0

  #roundStartMs = Number.NEGATIVE_INFINITY
  #roundBytesLeft = 0
  /** How many rounds in a row have begun with a short queue, up to 2. */
  #shortRounds = 0
  /** The length of the last round that began in a pause. */
  #liftedRoundMs = 0
  #excusedMs = Number.NEGATIVE_INFINITY
  #pauseMs = MIN_PAUSE_MS
  #pauseEndMs = Number.NEGATIVE_INFINITY

  constructor(clock: TrafficMeter) {
    this.#clock = clock
    this.#trials = new LimitTrials(clock)
  }

  /** True while the limit is lifted, and until it has been tried again without harm. */
  get isInDoubt(): boolean {
    return this.#clock.nowMs - this.#pauseEndMs < PROVEN_MS
  }

  /** True if bytes have left recently. */
  get isMoving(): boolean {
    return this.#clock.nowMs - this.#drainedMs < IDLE_MS
  }

  /** True if the next transfer to this peer would profit from what has been learnt. */
  get isWorthKeeping(): boolean {
    return this.isInDoubt || (this.#shortBytes < MAX_LIMIT_BYTES && this.isMoving)
  }

  /** Forgets what was learnt about the last peer. */
  reset(): void {
    this.bytes = MAX_LIMIT_BYTES
    this.#shortBytes = MAX_LIMIT_BYTES
    this.#drainedMs = Number.NEGATIVE_INFINITY
    this.#sampleStartMs = Number.POSITIVE_INFINITY
    this.#trials.reset()
  }

  /** Called at the start of each turn. */
  update({ queuedBytes, bulkBytes, drainedBytes, drainedOfAllBytes, isHolding }: QueueReading): void {
    const { nowMs } = this.#clock
    if (drainedBytes > 0) this.#drainedMs = nowMs
    this.#measureRate(queuedBytes, drainedBytes)
    if (queuedBytes === 0 && isHolding) this.#shortBytes = Math.min(this.#shortBytes * GROWTH, MAX_LIMIT_BYTES) | 0
    this.#followRound(queuedBytes, bulkBytes, drainedBytes)

    const isLifted = nowMs < this.#pauseEndMs
    const triedBytes = this.#trials.update(this.#shortBytes, drainedOfAllBytes, isHolding && !isLifted)
    this.bytes = isLifted ? MAX_LIMIT_BYTES : Math.min(triedBytes, MAX_LIMIT_BYTES)
    this.isSettling = bulkBytes > 2 * this.bytes && !this.#isSlowSince(this.#drainedMs)
  }

  /** Applies rule 5, after {@link update}. `isExcused` says that a queue of this worker is settling, which explains a delay. */
  checkForOtherTraffic(isExcused: boolean): void {
    const { nowMs } = this.#clock
    // After a pause, the long queues of all workers need one more round to drain.
    if (isExcused || nowMs < this.#pauseEndMs + this.#liftedRoundMs) {
      this.#excusedMs = nowMs
      this.#shortRounds = Math.min(this.#shortRounds, 1)
    }
    // A long queue takes long in any case, but it must keep moving.
    const progressMs = this.#shortRounds > 0 ? this.#roundStartMs : Math.max(this.#drainedMs, this.#roundStartMs)
    if (this.#roundBytesLeft <= 0 || !this.#isSlowSince(Math.max(progressMs, this.#excusedMs))) return
    this.#pauseMs = this.isInDoubt ? Math.min(4 * this.#pauseMs, MAX_PAUSE_MS) : MIN_PAUSE_MS
    this.#pauseEndMs = (Math.floor(nowMs / this.#pauseMs) + 1) * this.#pauseMs
    this.#shortRounds = 0
  }

  /** A sample ends when bytes have just left, because they leave in lumps of up to a whole batch. */
  #measureRate(queuedBytes: number, drainedBytes: number): void {
    const { nowMs } = this.#clock
    const elapsedMs = nowMs - this.#sampleStartMs
    if (queuedBytes > 0 && elapsedMs >= 0) {
      this.#sampleBytes += drainedBytes
      if (drainedBytes <= 0 || elapsedMs < SAMPLE_MS) return
      const rate = Math.max(this.#sampleBytes, 0) / elapsedMs
      this.#trials.suggest((BASE_BYTES + FIRST_FLOOR_MS * rate) | 0)
      const decayedBytes =
        this.#shortBytes === MAX_LIMIT_BYTES ? 0 : DECAY ** (elapsedMs / SAMPLE_MS) * this.#shortBytes
      this.#shortBytes = Math.min(Math.max(BASE_BYTES + CARD_MS * rate, decayedBytes), MAX_LIMIT_BYTES) | 0
    }
    this.#sampleStartMs = nowMs
    this.#sampleBytes = 0
  }

  #followRound(queuedBytes: number, bulkBytes: number, drainedBytes: number): void {
    this.#roundBytesLeft = Math.min(this.#roundBytesLeft - drainedBytes, queuedBytes)
    if (this.#roundBytesLeft > 0) return
    if (this.#roundStartMs < this.#pauseEndMs) this.#liftedRoundMs = this.#clock.nowMs - this.#roundStartMs
    this.round = (this.round + 1) & 0xffff
    this.#roundStartMs = this.#clock.nowMs
    this.#roundBytesLeft = queuedBytes
    if (this.bytes === MAX_LIMIT_BYTES || bulkBytes > 2 * this.bytes) this.#shortRounds = 0
    else if (queuedBytes > 0) this.#shortRounds = Math.min(this.#shortRounds + 1, 2)
  }

  /** Until the queue has been short for a round, whole batches may be on their way, which takes time on a slow card. */
  #isSlowSince(startMs: number): boolean {
    const rate = Math.max(this.#shortBytes - BASE_BYTES, 1) / CARD_MS
    const batchesMs = this.#shortRounds > 1 ? 0 : (2 * MAX_DATAGRAM_BYTES) / rate
    return this.#clock.nowMs - startMs >= SLOW_ROUND_MS + Math.min(batchesMs, IDLE_MS)
  }
}
