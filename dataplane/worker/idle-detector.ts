// Tells from a worker's counters whether packets move. An idle worker sleeps longer, and the main thread reads no counters
// until the worker reports that packets move again.
import { type Counters, cellOf } from '../engine/accounting/counters.ts'

/** Time without a packet after which a worker is idle, milliseconds. */
export const IDLE_AFTER_MS = 1000

const OUTBOUND_READ = cellOf('outbound.packets.read')
const INBOUND_READ = cellOf('inbound.packets.read')
const PACKETS = 0
const AT_MS = 1

export class IdleDetector {
  readonly #cells: Float64Array
  readonly #nowMs: () => number
  /** The count of packets and the time at which it last grew. Storing such numbers in fields would allocate. */
  readonly #last = Float64Array.of(0, Number.NEGATIVE_INFINITY)
  #isIdle = true

  constructor({ cells }: Counters, nowMs = () => performance.now()) {
    this.#cells = cells
    this.#nowMs = nowMs
  }

  /** As of the last {@link check}. */
  get isIdle(): boolean {
    return this.#isIdle
  }

  /** Called after every turn. Returns true for the first packets after an idle time. */
  check(): boolean {
    const nowMs = this.#nowMs()
    const packets = this.#cells[OUTBOUND_READ]! + this.#cells[INBOUND_READ]!
    const wasIdle = nowMs - this.#last[AT_MS]! >= IDLE_AFTER_MS
    const hasMoved = packets !== this.#last[PACKETS]
    this.#isIdle = wasIdle && !hasMoved
    if (!hasMoved) return false
    this.#last[PACKETS] = packets
    this.#last[AT_MS] = nowMs
    return wasIdle
  }
}
