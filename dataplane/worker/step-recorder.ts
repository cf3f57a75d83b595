// A step sink that keeps a bounded number of steps with their bytes. It allocates, and is in use only while steps are
// traced.
import type { PacketMemory } from '../memory/packet-memory.ts'
import type { Step, StepSink } from '../step.ts'
import type { RecordedStep } from './messages.ts'

/** Bytes kept of a packet: all headers, and the start of the payload. */
const SNAP_BYTES = 192

export class StepRecorder implements StepSink {
  readonly #memory: PacketMemory
  readonly #nowNs: () => bigint
  #left: number
  #steps: RecordedStep[] = []
  /** Start of each send without a result, by message. */
  readonly #sendsNs = new Map<number, bigint>()
  #writeNs = 0n

  constructor(memory: PacketMemory, steps: number, nowNs: () => bigint) {
    this.#memory = memory
    this.#left = steps
    this.#nowNs = nowNs
  }

  get isFull(): boolean {
    return this.#left <= 0
  }

  step(step: Step): void {
    if (this.#left <= 0) return
    this.#left -= 1
    this.#steps.push({ timeNs: this.#timeOf(step), step, snap: this.#snap(step) })
  }

  beforeSend(message: number): void {
    if (!this.isFull) this.#sendsNs.set(message, this.#nowNs())
  }

  beforeWrite(): void {
    this.#writeNs = this.#nowNs()
  }

  /** Returns the steps recorded since the last call. */
  take(): RecordedStep[] {
    const steps = this.#steps
    this.#steps = []
    return steps
  }

  #timeOf(step: Step): bigint {
    if (step.kind === 'tun-write') return this.#writeNs
    if (step.kind !== 'send') return this.#nowNs()
    const startNs = this.#sendsNs.get(step.message) ?? this.#nowNs() // pending since before the trace
    this.#sendsNs.delete(step.message)
    return startNs
  }

  #snap(step: Step): string {
    if (!('at' in step)) return ''
    if (!('payloadAt' in step)) return this.#hex(step.at, step.length)
    const front = step.kind === 'segment' ? step.headerLength : step.length - step.payloadLength
    return this.#hex(step.at, front) + this.#hex(step.payloadAt, step.payloadLength, SNAP_BYTES - front)
  }

  #hex(at: number, length: number, most = SNAP_BYTES): string {
    const kept = Math.max(0, Math.min(length, most))
    return Buffer.from(this.#memory.bytes.subarray(at, at + kept)).toString('hex')
  }
}
