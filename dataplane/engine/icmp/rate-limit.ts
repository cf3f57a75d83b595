// A rate limit by source: token buckets by hash, so that memory is bounded for any number of sources.

const BUCKETS = 256

interface RateLimitOptions {
  /** Tokens refilled per second, for each source. */
  readonly perSecond: number
  /** Tokens that a source may spend at once. */
  readonly burst: number
}

export class RateLimit {
  readonly #options: RateLimitOptions
  readonly #tokens: Float64Array
  readonly #refilledAtMs: Float64Array

  constructor(options: RateLimitOptions) {
    this.#options = options
    this.#tokens = new Float64Array(BUCKETS).fill(options.burst)
    this.#refilledAtMs = new Float64Array(BUCKETS)
  }

  /**
   * Spends a token of the source with that hash (any integer). Returns false when it has none left. Sources with the same
   * bucket share tokens.
   */
  take(hash: number, nowMs: number): boolean {
    const bucket = Math.abs(hash) % BUCKETS
    const { perSecond, burst } = this.#options
    const refill = ((nowMs - this.#refilledAtMs[bucket]!) * perSecond) / 1000
    const tokens = Math.min(burst, this.#tokens[bucket]! + refill)
    this.#refilledAtMs[bucket] = nowMs
    this.#tokens[bucket] = tokens < 1 ? tokens : tokens - 1
    return tokens >= 1
  }
}
