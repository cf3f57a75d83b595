// Detects that a worker stalled: the machine was suspended, or the process stopped. After a long stall the node's subnet
// may belong to another node; until the main thread resumes it, the worker reads nothing from the TUN, whose queue keeps
// the packets of pods. The pause is bounded: a main thread or a store that does not answer must not stop forwarding.

/** A worker sleeps for five seconds at most: a turn that comes this much later, milliseconds, follows a stall. */
export const STALL_MS = 7000
/** Longest pause without a resume, milliseconds. */
export const MAX_PAUSE_MS = 5000

export class StallDetector {
  readonly #wallMs: () => number
  #lastMs: number
  #lastWallMs: number
  #pausedUntilMs = 0

  /**
   * `nowMs` is CLOCK_MONOTONIC, which runs while the process is stopped, and stops while the machine is suspended. `wallMs`
   * reads CLOCK_REALTIME, which runs in both cases, but is also set by time daemons and operators.
   */
  constructor(nowMs: number, wallMs: () => number = Date.now) {
    this.#wallMs = wallMs
    this.#lastMs = nowMs
    this.#lastWallMs = wallMs()
  }

  /** Called every turn. After a stall it starts a pause and returns by how much `nowMs` has advanced, else `null`. */
  check(nowMs: number): number | null {
    const gapMs = nowMs - this.#lastMs
    const wallMs = this.#wallMs()
    const isStall = gapMs >= STALL_MS || wallMs - this.#lastWallMs >= STALL_MS
    this.#lastMs = nowMs
    this.#lastWallMs = wallMs
    if (isStall) this.#pausedUntilMs = nowMs + MAX_PAUSE_MS
    else if (nowMs >= this.#pausedUntilMs) this.resume()
    return isStall ? gapMs : null
  }

  get isPaused(): boolean {
    return this.#pausedUntilMs > 0
  }

  /** Ends the pause, if there is one. */
  resume(): void {
    this.#pausedUntilMs = 0
  }
}
