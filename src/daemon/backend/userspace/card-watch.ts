// Raises `card-limited` while the workers hold packets back for the network card (dataplane/engine/card/card.ts).
import { type Condition, condition } from '../../../model/status/conditions.ts'

/** The counters are compared over at least this time, which is a little less than the period of the status. */
const SAMPLE_MS = 900
/** A sample counts if this share of its packets has waited for the card, and they were more than a few. */
const MIN_SHARE = 0.25
const MIN_PACKETS = 50
/** The condition outlasts its last sample by this time, so that short pauses of a transfer do not rewrite the status file. */
const LINGER_MS = 5000
/** The average over a longer sample says nothing about the card's rate. */
const MAX_SAMPLE_MS = 6000

interface Reading {
  readonly atMs: number
  readonly heldPackets: number
  readonly packets: number
  readonly bytes: number
}

export class CardWatch {
  #last: Reading | null = null
  #limited: { readonly atMs: number; readonly megabitsPerSecond: number } | null = null

  /** Takes the present counters of the workers, and returns the condition if it holds. */
  check(counters: Readonly<Record<string, number>>, nowMs: number, underlayInterface: string): Condition | null {
    const last = this.#last
    if (last === null || nowMs - last.atMs >= SAMPLE_MS) {
      this.#last = {
        atMs: nowMs,
        heldPackets: counters['outbound.held-for-card'] ?? 0,
        packets: counters['outbound.packets.passed'] ?? 0,
        bytes: counters['outbound.bytes.passed'] ?? 0,
      }
      if (last !== null) this.#compare(last, this.#last)
    }
    if (this.#limited !== null && nowMs - this.#limited.atMs >= LINGER_MS) this.#limited = null
    if (this.#limited === null) return null
    return condition('card-limited', underlayInterface, { megabitsPerSecond: this.#limited.megabitsPerSecond })
  }

  #compare(before: Reading, now: Reading): void {
    const elapsedMs = now.atMs - before.atMs
    const heldPackets = now.heldPackets - before.heldPackets
    if (elapsedMs > MAX_SAMPLE_MS || heldPackets < Math.max(MIN_PACKETS, MIN_SHARE * (now.packets - before.packets)))
      return
    // A transfer begins and ends in the middle of a sample, so the highest rate is the card's.
    const measured = Number(((8 * (now.bytes - before.bytes)) / elapsedMs / 1000).toPrecision(2))
    this.#limited = { atMs: now.atMs, megabitsPerSecond: Math.max(measured, this.#limited?.megabitsPerSecond ?? 0) }
  }
}
