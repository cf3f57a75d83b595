// The source ports towards one peer: the one that light flows share, those that carry bulk, and those that seem blocked.

/** A flow or a port counts as bulk for so long after its last packet of bulk, milliseconds. */
export const BULK_MS = 1000
/** A little less than the second after which TCP repeats a SYN, milliseconds. */
const SILENCE_MS = 900
/** Longer than the 30 s after which Linux forgets an unanswered UDP flow (nf_conntrack_udp_timeout), milliseconds. */
const BLOCKED_MS = 35_000
const NONE = -1

/** The time is a field, because V8 allocates a fraction that is passed as an argument. */
export interface CachedClock {
  readonly nowMs: number
}

export class PeerPorts {
  /** The port that light flows share. */
  light = 0
  /** The port of all requests while the peer is silent, else `null`. Other packets avoid it. */
  probing: number | null = null
  readonly #clock: CachedClock
  readonly #count: number
  readonly #bulkUntilMs: Float64Array
  readonly #blockedUntilMs: Float64Array
  #anyBlockedUntilMs = 0
  #lastBulkPort = 0
  /** The oldest request without a response: its port, its time, and the peer's responses until then. */
  #requestPort = NONE
  #requestMs = 0
  #responses = 0

  constructor(count: number, clock: CachedClock) {
    this.#clock = clock
    this.#count = count
    this.#bulkUntilMs = new Float64Array(count)
    this.#blockedUntilMs = new Float64Array(count)
  }

  get hasBlockedPort(): boolean {
    return this.#clock.nowMs < this.#anyBlockedUntilMs
  }

  isBlocked(port: number): boolean {
    return this.#clock.nowMs < this.#blockedUntilMs[port]!
  }

  isFree(port: number): boolean {
    return this.#clock.nowMs >= this.#bulkUntilMs[port]! && !this.isBlocked(port)
  }

  /** Returns a port for a new bulk flow: a free one, or else those of other bulk flows in rotation. */
  nextBulkPort(): number {
    const port = this.#bestAfter(this.#lastBulkPort)
    this.#lastBulkPort = port
    return port
  }

  noteBulk(port: number): void {
    this.#bulkUntilMs[port] = this.#clock.nowMs + BULK_MS
  }

  /** Moves the light flows away from that port. Returns false if no other port is free. */
  tryToVacate(port: number): boolean {
    if (port !== this.light) return true
    const next = this.#bestAfter(port)
    if (next === port || !this.isFree(next)) return false
    this.light = next
    return true
  }

  /**
   * Called before a request is sent, with the count of the peer's responses. Gives up the port of an earlier request if the peer
   * has been silent since: a NAT or a firewall may hold a wrong entry for that port, which each packet would keep alive.
   */
  checkSilence(responses: number): void {
    if (responses !== this.#responses) {
      this.#responses = responses
      this.#requestPort = NONE
      this.probing = null
    }
    if (this.#requestPort === NONE || this.#clock.nowMs - this.#requestMs < SILENCE_MS) return
    // Requests to a pod that is gone cause one short silence after another, which must not use up the ports.
    if (this.probing === null) this.#blockedUntilMs.fill(0)
    this.#block(this.#requestPort)
    this.#requestPort = NONE
    // A response does not say which port has worked. So the next one counts as blocked at once, and light flows stay one ahead.
    this.probing = this.light
    this.#block(this.probing)
  }

  noteRequest(port: number): void {
    if (this.#requestPort !== NONE) return
    this.#requestPort = port
    this.#requestMs = this.#clock.nowMs
  }

  #block(port: number): void {
    this.#anyBlockedUntilMs = this.#clock.nowMs + BLOCKED_MS
    this.#blockedUntilMs[port] = this.#anyBlockedUntilMs
    if (port === this.light) this.light = this.#bestAfter(port)
  }

  /** Returns the next free port, or else the next that is not blocked. Only if there is neither, returns the light port. */
  #bestAfter(start: number): number {
    let best = this.light
    for (let step = 1; step <= this.#count; step++) {
      const port = (start + step) % this.#count
      if (port === this.light) continue
      if (this.isFree(port)) return port
      if (best === this.light && !this.isBlocked(port)) best = port
    }
    return best
  }
}
