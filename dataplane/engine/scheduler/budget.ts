// What a lane may send in one turn. Outbound the card fills it (card/card.ts); inbound it has no limit.

/** The unit of the scheduler, a little less than a full super-packet. */
export const SUPER_PACKET_BYTES = 60_000
/** The largest quantum. A request waits for so much of a download; with less, the download needs more system calls. */
export const QUANTUM_BYTES = 3 * SUPER_PACKET_BYTES
/** More than any turn sends. */
export const UNLIMITED_BYTES = 2 ** 29
/** Heavy flows leave this much of the total to those that go first. */
const RESERVED_BYTES = 100_000

export class Budget {
  /** What a flow sends before the next one has its turn. */
  quantumBytes = QUANTUM_BYTES
  /** When the lane's packets last had to wait for the network card, and not just for the worker. */
  heldMs = Number.NEGATIVE_INFINITY
  /** True while the lane competes with other traffic in the card's FIFO, where a smaller window would only cost rate. */
  needsWholeWindows = false
  /** What all lanes together may still send. */
  readonly #total: { bytes: number }
  #heavyBytes = UNLIMITED_BYTES
  #lightBytes = UNLIMITED_BYTES
  #leastBytes = 0
  #spentBytes = 0

  constructor(total: { bytes: number }) {
    this.#total = total
  }

  /** Flows that go first may send `lightBytes`, and the others `heavyBytes`. `leastBytes` may leave even if the total is spent. */
  fill(heavyBytes: number, lightBytes: number, leastBytes: number): void {
    this.#heavyBytes = heavyBytes
    this.#lightBytes = lightBytes
    this.#leastBytes = leastBytes
    this.#spentBytes = 0
  }

  get isTotalSpent(): boolean {
    return this.#total.bytes <= RESERVED_BYTES
  }

  /** Returns whether a packet of a flow that goes first fits, if it may exceed the lane's own limit by `extraBytes`. */
  admits(bytes: number, extraBytes: number): boolean {
    return bytes <= Math.min(this.#lightBytes + extraBytes - this.#spentBytes, this.#total.bytes)
  }

  /** Returns what a waiting flow may still send. */
  left(goesFirst: boolean): number {
    const own = (goesFirst ? this.#lightBytes : this.#heavyBytes) - this.#spentBytes
    const total = this.#total.bytes - (goesFirst ? 0 : RESERVED_BYTES)
    return Math.max(Math.min(own, total), this.#leastBytes - this.#spentBytes)
  }

  spend(bytes: number): void {
    this.#spentBytes += bytes
    this.#total.bytes -= bytes
  }
}
