// What a worker moves, as far as its turns and waits depend on it: a transfer alone, or requests beside a transfer.

/** Packets of a turn that make it a burst of a transfer: about one super-packet or GRO batch. */
const BURST_PACKETS = 40
/** Time without a burst after which a transfer has ended, milliseconds. */
export const TRANSFER_GAP_MS = 50
/** More requests in one turn are a flood, which short turns would only slow down. */
export const MOST_REQUESTS = 32
/** How long turns stay short after a single request, such as the start of a connection, milliseconds. */
export const BRIEF_MS = 20
/** Requests that follow each other within this time are expected to go on, milliseconds: beyond the second between two pings. */
const RECURRING_MS = 1500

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
  #shortUntilMs = Number.NEGATIVE_INFINITY

  /** `requests` have left since the last call. */
  beginTurn(nowMs: number, requests: number): void {
    const isTransfer = nowMs - this.#burstMs < TRANSFER_GAP_MS
    this.#nowMs = nowMs
    this.hasPassedTransfer = isTransfer && requests > 0 && requests <= MOST_REQUESTS
    if (this.hasPassedTransfer) this.#expectNextRequest(nowMs)
    if (!isTransfer) this.#requestMs = this.#shortUntilMs = Number.NEGATIVE_INFINITY
    this.isShort = nowMs < this.#shortUntilMs
  }

  /** `hasWork`: a queue still holds packets. */
  endTurn(movedPackets: number, hasWork: boolean): void {
    const isBurst = movedPackets >= BURST_PACKETS
    if (isBurst) this.#burstMs = this.#nowMs
    this.hasEndedBurst = isBurst && !hasWork && !this.isShort
  }

  /** Turns stay short for twice the time since the last request, so that the next one finds them so. */
  #expectNextRequest(nowMs: number): void {
    const gapMs = nowMs - this.#requestMs
    const holdMs = gapMs < RECURRING_MS ? Math.max(BRIEF_MS, 2 * gapMs) : BRIEF_MS
    this.#shortUntilMs = Math.max(this.#shortUntilMs, nowMs + holdMs)
    this.#requestMs = nowMs
  }
}
