// What a worker moves, as far as its turns and waits depend on it: a transfer alone, or requests beside a transfer.

/** Packets of a turn that make it a burst of a transfer: about one super-packet or GRO batch. */
const BURST_PACKETS = 40
/** Time without a burst after which a transfer has ended, milliseconds. */
export const TRANSFER_GAP_MS = 50
/** More requests in one turn are a flood, which short turns would only slow down. */
export const MOST_REQUESTS = 32
/** How long turns stay short after a request, milliseconds: beyond the second between two pings. */
export const SHORT_MS = 2000

export class Traffic {
  /** True while pods exchange requests beside a transfer. */
  isShort = false
  /** True if the last turn has sent such a request. */
  hasPassedTransfer = false
  /** True if the last turn has emptied the queues of a transfer that is alone. */
  hasEndedBurst = false
  #nowMs = 0
  #burstMs = Number.NEGATIVE_INFINITY
  #requestMs = Number.NEGATIVE_INFINITY

  /** `requests` have left since the last call. */
  beginTurn(nowMs: number, requests: number): void {
    const isTransfer = nowMs - this.#burstMs < TRANSFER_GAP_MS
    this.#nowMs = nowMs
    this.hasPassedTransfer = isTransfer && requests > 0 && requests <= MOST_REQUESTS
    if (this.hasPassedTransfer) this.#requestMs = nowMs
    this.isShort = this.hasPassedTransfer || (this.isShort && isTransfer && nowMs - this.#requestMs < SHORT_MS)
  }

  /** `hasWork`: a queue still holds packets. */
  endTurn(movedPackets: number, hasWork: boolean): void {
    const isBurst = movedPackets >= BURST_PACKETS
    if (isBurst) this.#burstMs = this.#nowMs
    this.hasEndedBurst = isBurst && !hasWork && !this.isShort
  }
}
