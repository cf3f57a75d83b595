// Decides by measurement whether a worker uses a costlier way of waiting. It compares the data rate of a short window
// without it and of one with it. A result that contradicts the present choice is repeated at once, until one side has won.

import type { TrafficMeter } from '../engine/scheduler/traffic-meter.ts'
import { DOUBLE_ZERO } from '../memory/double.ts'

const WINDOW_MS = 10
/** The mean time between two comparisons. It varies, so that two nodes do not keep comparing at the same moment. */
const REST_MS = 600
/** A win adds 1 to the score, and a loss takes 2. The choice changes at 0 and at this score. */
const MAX_SCORE = 5

export class RateComparison {
  readonly #meter: TrafficMeter
  readonly #minRatio: number
  readonly #minWaits: number
  #phase: 'rest' | 'without' | 'with' = 'rest'
  #score = 0
  #rateWithout = DOUBLE_ZERO
  // The present phase.
  #startMs = DOUBLE_ZERO
  #endMs = DOUBLE_ZERO
  #startBytes = DOUBLE_ZERO
  #waits = 0

  /** The way of waiting wins if it reaches `minRatio` times the rate without it, in windows with at least `minWaits`. */
  constructor(meter: TrafficMeter, minRatio: number, minWaits = 0) {
    this.#minWaits = minWaits
    this.#meter = meter
    this.#minRatio = minRatio
  }

  /** Called before each wait that could use it. Returns whether this one does. */
  nextWait(): boolean {
    if (this.#meter.nowMs >= this.#endMs) this.#nextPhase()
    this.#waits += 1
    return this.#phase === 'rest' ? this.#score === MAX_SCORE : this.#phase === 'with'
  }

  #nextPhase(): void {
    const { nowMs, bytes } = this.#meter
    const rate = this.#waits < this.#minWaits ? 0 : (bytes - this.#startBytes) / (nowMs - this.#startMs)
    if (this.#phase === 'rest') {
      this.#phase = 'without'
    } else if (this.#phase === 'without' && rate > 0) {
      this.#rateWithout = rate
      this.#phase = 'with'
    } else {
      const hasWon = rate > this.#minRatio * this.#rateWithout
      this.#score = hasWon ? Math.min(this.#score + 1, MAX_SCORE) : Math.max(this.#score - 2, 0)
      this.#phase = this.#score === 0 || this.#score === MAX_SCORE ? 'rest' : 'without'
    }
    this.#startMs = nowMs
    this.#endMs = nowMs + (this.#phase === 'rest' ? REST_MS * (0.5 + Math.random()) : WINDOW_MS)
    this.#startBytes = bytes
    this.#waits = 0
  }
}
