// The sink of one reader in one worker: selects packets, stamps their steps and writes them into the reader's ring.
// While the ring is three quarters full it skips whole packets and counts each as one lost record. The last quarter is for the
// remaining steps of packets whose recording has begun.
import type { PacketMemory } from '../memory/packet-memory.ts'
import { isTraced, type Selection, SKIP_FLOW, SKIP_PACKET, type Step, type StepSink } from '../step.ts'
import type { BpfProgram } from '../wire/bpf.ts'
import { PacketSelector } from './packet-selector.ts'
import { NO_ROOM, RingWriter } from './record-ring.ts'
import { Repeats } from './repeated-steps.ts'
import { MAX_STEP_WORDS, StepEncoder } from './step-record.ts'

/** What a reader wants to be recorded. */
export interface RecordingOptions {
  /** Bytes kept of each packet, 1 or more. */
  readonly snapBytes: number
  /** One of so many flows is recorded, 1 to 65,536: both directions, and the same flows on every node. */
  readonly sampleOneIn: number
  /** Tests the inner IP packet (DLT_RAW); a super-packet is tested whole. */
  readonly filter: BpfProgram | null
  /** An idle worker does not wake for heartbeats, so they may be a second apart. Default: false. */
  readonly isLazy?: boolean
}

/** No frame is larger: the largest IP packet behind a tunnel header. */
const MAX_FRAME_BYTES = 65 * 1024
/** Size of the tables of messages and IDs, a power of two. Above the sends that can be pending. */
const SLOTS = 1024
/** Steps of a turn that each read the clock. Reading it costs as much as forwarding a packet. */
const EXACT_STEPS = 256
/** Later steps of a turn share a reading in groups of this size. */
const STEPS_PER_READING = 16
/** Outbound repeats of a turn that each read the clock. */
const EXACT_REPEATS = 8
/** Later ones share a reading and a record in groups of at most this size. */
const REPEATS_PER_READING = 16

export class RingSink implements StepSink {
  readonly #ring: RingWriter
  readonly #encoder: StepEncoder
  readonly #selector: PacketSelector
  readonly #nowMs: () => number
  readonly #snapBytes: number
  readonly #recordWords: number
  /** The engine also emits the steps of packets that only another reader has selected. */
  #isSelected = false
  /** True if a record was lost since the last selection: a repeat would have nothing to refer to. */
  #hasLostStep = false
  /** Collected and not written yet. */
  readonly #repeats = new Repeats()
  #repeatsOfTurn = 0
  /** Marks IDs of this turn whose write or ICMP response may follow later. A collision records a superfluous step. */
  readonly #ids = new Uint8Array(SLOTS)
  /** Messages with a selected frame. */
  readonly #messages = new Float64Array(SLOTS)
  /** The start of the send of each of these messages. */
  readonly #sendsMs = new Float64Array(SLOTS)
  #timeMs = 0
  #stepsOfTurn = 0

  /** `nowMs` is CLOCK_MONOTONIC. @throws RangeError for an invalid filter */
  constructor(memory: PacketMemory, ring: SharedArrayBuffer, options: RecordingOptions, nowMs: () => number) {
    const snapBytes = Math.min(options.snapBytes, MAX_FRAME_BYTES)
    this.#ring = new RingWriter(ring)
    this.#encoder = new StepEncoder(memory, this.#ring.words, snapBytes)
    this.#selector = new PacketSelector(memory.view, options.filter, options.sampleOneIn)
    this.#nowMs = nowMs
    this.#snapBytes = snapBytes
    this.#recordWords = MAX_STEP_WORDS + Math.ceil(snapBytes / 4)
  }

  select(at: number, length: number): Selection {
    if (this.#isSelected) this.#writeRepeats()
    let selection = this.#selector.select(at, length)
    if (isTraced(selection) && this.#ring.isNearlyFull) {
      this.#ring.countLost()
      selection = SKIP_PACKET
    }
    this.#isSelected = isTraced(selection)
    this.#hasLostStep = false
    return selection
  }

  step(step: Step): void {
    const { kind } = step
    if (kind === 'send') {
      if (this.#awaitsSend(step.message)) this.#writeResult(step, this.#sendsMs[slotOf(step.message)]!)
    } else if (kind === 'tun-write') {
      if (this.#ids[slotOf(step.id)] === 1) this.#writeResult(step, this.#timeMs)
    } else if (kind === 'icmp-answer') {
      if (this.#ids[slotOf(step.id)] === 1) this.#write(step, this.#stamp())
    } else if (this.#isSelected) {
      if (kind === 'encap') this.#messages[slotOf(step.message)] = step.message
      else if (kind === 'merge') this.#ids[slotOf(step.into)] = 1
      else if (kind === 'tun-read' || kind === 'segment' || kind === 'decap') this.#ids[slotOf(step.id)] = 1
      this.#write(step, this.#stamp())
    }
  }

  /** Packets of a message stay in memory until its send, so several are collected for one record and one time. */
  repeatOutbound(at: number, length: number, message: number, checksumOffset: number, checksumAsRead: number): void {
    if (!this.#isSelected) return
    const repeats = this.#repeats
    if (repeats.count === 1) repeats.stride = at - repeats.at
    if (message !== repeats.message || checksumAsRead !== repeats.checksumAsRead) this.#writeRepeats()
    if (repeats.count++ === 0) {
      this.#timeMs = this.#nowMs()
      repeats.at = at
      repeats.length = length
      repeats.message = message
      this.#messages[slotOf(message)] = message
      repeats.checksumOffset = checksumOffset
      repeats.checksumAsRead = checksumAsRead
    }
    if (repeats.count === REPEATS_PER_READING || this.#repeatsOfTurn < EXACT_REPEATS) this.#writeRepeats()
  }

  /** The frames were checked in one call, and share the time of the last step. */
  repeatInbound(at: number, length: number, stride: number, count: number): void {
    if (!this.#isSelected) return
    const repeats = this.#repeats
    repeats.at = at
    repeats.length = length
    repeats.stride = stride
    repeats.count = count
    repeats.checksumOffset = 0
    this.#writeRepeats()
  }

  beforeSend(message: number): void {
    this.#writeRepeats()
    if (this.#awaitsSend(message)) this.#sendsMs[slotOf(message)] = this.#nowMs()
  }

  beforeWrite(): void {
    this.#timeMs = this.#nowMs()
  }

  /** Ends a turn: the reader sees its steps from now on. Never called while a direction runs. */
  publish(): void {
    this.#ring.publish()
    if (this.#stepsOfTurn > 0) this.#ids.fill(0)
    this.#stepsOfTurn = 0
    this.#repeatsOfTurn = 0
  }

  #awaitsSend(message: number): boolean {
    return this.#messages[slotOf(message)] === message
  }

  #stamp(): number {
    const count = this.#stepsOfTurn++
    if (count < EXACT_STEPS || count % STEPS_PER_READING === 0) this.#timeMs = this.#nowMs()
    return this.#timeMs
  }

  #write(step: Step, timeMs: number): void {
    const start = this.#ring.reserve(this.#recordWords)
    if (start === NO_ROOM) this.#lose(1)
    else this.#ring.append(this.#encoder.encode(step, timeMs, start))
  }

  /** Steps of single packets may follow a refused call, and the IDs of repeats are known to the reader only. */
  #writeResult(step: Extract<Step, { errno: number }>, timeMs: number): void {
    if (step.errno !== 0 && this.#repeatsOfTurn > 0) this.#ids.fill(1)
    this.#write(step, timeMs)
  }

  /** Writes the collected repeats: whole packets into one record, packets above the snap length into one each. */
  #writeRepeats(): void {
    const repeats = this.#repeats
    const total = repeats.count
    if (total === 0) return
    if (repeats.length > this.#snapBytes) repeats.count = 1
    const words = this.#recordWords + (((repeats.count - 1) * repeats.stride) >> 2)
    for (let done = 0; done < total; done += repeats.count, repeats.at += repeats.stride) {
      const start = this.#hasLostStep || this.#ring.isNearlyFull ? NO_ROOM : this.#ring.reserve(words)
      if (start === NO_ROOM) this.#lose(repeats.count)
      else this.#ring.append(this.#encoder.encodeRepeats(repeats, this.#timeMs, start))
    }
    this.#repeatsOfTurn += total
    repeats.count = 0
  }

  #lose(records: number): void {
    this.#ring.countLost(records)
    this.#hasLostStep = true
  }
}

function slotOf(idOrMessage: number): number {
  return idOrMessage & (SLOTS - 1)
}

/** One sink for the engine that serves all readers; `null` without a reader. */
export function joinSinks(sinks: readonly RingSink[]): StepSink | null {
  if (sinks.length <= 1) return sinks[0] ?? null
  return {
    select(at, length) {
      let selection: Selection = SKIP_FLOW
      for (const sink of sinks) selection = (selection | sink.select(at, length)) as Selection
      return selection
    },
    step(step) {
      for (const sink of sinks) sink.step(step)
    },
    repeatOutbound(at, length, message, checksumOffset, checksumAsRead) {
      for (const sink of sinks) sink.repeatOutbound(at, length, message, checksumOffset, checksumAsRead)
    },
    repeatInbound(at, length, stride, count) {
      for (const sink of sinks) sink.repeatInbound(at, length, stride, count)
    },
    beforeSend(message) {
      for (const sink of sinks) sink.beforeSend(message)
    },
    beforeWrite() {
      for (const sink of sinks) sink.beforeWrite()
    },
  }
}
