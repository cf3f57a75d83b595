// Exponential back-off: the delay before a retry doubles with each failure in a row, up to a maximum.

/** Delays in milliseconds. */
export interface BackoffRange {
  readonly firstMs: number
  readonly maxMs: number
}

export interface BackoffOptions extends BackoffRange {
  /** The factor by which each delay exceeds the previous one. Default: 2. */
  readonly growth?: number
  /** Largest share by which a delay is shortened at random, so that nodes do not retry at the same time. Default: 0. */
  readonly jitter?: number
  /** Returns numbers in [0, 1). Default: `Math.random`. */
  readonly random?: () => number
}

/** Returns the milliseconds to wait after one or more failures in a row, for a caller that counts them itself. */
export function backoffMs({ firstMs, maxMs }: BackoffRange, failures: number): number {
  return Math.min(firstMs * 2 ** (failures - 1), maxMs)
}

export class Backoff {
  readonly #options: BackoffOptions
  #delayMs: number
  #failures = 0

  constructor(options: BackoffOptions) {
    this.#options = options
    this.#delayMs = options.firstMs
  }

  get failures(): number {
    return this.#failures
  }

  /**
   * Counts a failure and returns the milliseconds to wait.
   * @param maxMs replaces the maximum for this failure
   */
  next(maxMs = this.#options.maxMs): number {
    const { growth = 2, jitter = 0, random = Math.random } = this.#options
    const delayMs = Math.min(this.#delayMs, maxMs)
    this.#delayMs = Math.min(growth * delayMs, maxMs)
    this.#failures += 1
    return jitter === 0 ? delayMs : delayMs * (1 - jitter * random())
  }

  /** Starts again with the first delay. Call it after a success. */
  reset(): void {
    this.#delayMs = this.#options.firstMs
    this.#failures = 0
  }
}
