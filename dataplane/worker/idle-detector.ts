// Tells from a worker's counters whether packets move. An idle worker sleeps longer, and the main thread reads no counters
// until the worker reports that packets move again.
import { type Counters, cellOf } from '../engine/accounting/counters.ts'

/** Time without a packet after which a worker is idle, milliseconds. */
export const IDLE_AFTER_MS = 1000

const OUTBOUND_READ = cellOf('outbound.packets.read')
const INBOUND_READ = cellOf('inbound.packets.read')
/** Probes do not count as read. */
const OUTBOUND_PROBES = cellOf('outbound.probes')
const INBOUND_PROBES = cellOf('inbound.probes')

export class IdleDetector {
  readonly #cells: Float64Array
  #packets = 0
  #movedMs = Number.NEGATIVE_INFINITY
  #isIdle = true

  constructor({ cells }: Counters) {
    this.#cells = cells
  }

  /** As of the last {@link check}. */
  get isIdle(): boolean {
    return this.#isIdle
  }

  /** Called after every turn. Returns true for the first packets after an idle time. */
  check(nowMs: number): boolean {
    const cells = this.#cells
    const packets = cells[OUTBOUND_READ]! + cells[INBOUND_READ]! + cells[OUTBOUND_PROBES]! + cells[INBOUND_PROBES]!
    const wasIdle = nowMs - this.#movedMs >= IDLE_AFTER_MS
    const hasMoved = packets !== this.#packets
    this.#isIdle = wasIdle && !hasMoved
    if (!hasMoved) return false
    this.#packets = packets
    this.#movedMs = nowMs
    return wasIdle
  }
}
