// Finds the state of a flow in a backlog by the flow's hash.
import { Flow } from './lane.ts'

/** A hash selects a bucket of so many slots. Powers of two. */
const BUCKET_SLOTS = 8
const SLOTS = 4096

/** Two flows never share a queue, because one of them might wait for a dead peer. */
export class FlowTable {
  readonly #hashes = new Int32Array(SLOTS)
  /** A slot gets its object when it is first used. */
  readonly #flows: (Flow | null)[] = Array.from({ length: SLOTS }, () => null)
  #replacements = 0

  /** A new flow replaces one that does not wait. Returns `null` if all flows of its bucket wait. */
  find(hash: number): Flow | null {
    const first = hash & (SLOTS - BUCKET_SLOTS)
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      if (this.#hashes[slot] === hash && this.#flows[slot] !== null) return this.#flows[slot]!
    }
    this.#replacements = (this.#replacements + 1) % BUCKET_SLOTS
    for (let tried = 0; tried < BUCKET_SLOTS; tried++) {
      const slot = first + ((this.#replacements + tried) % BUCKET_SLOTS)
      const flow = this.#flows[slot] ?? new Flow()
      if (flow.lane !== null) continue
      this.#flows[slot] = flow
      this.#hashes[slot] = hash
      flow.share = Number.NEGATIVE_INFINITY
      flow.floodsUntilMs = Number.NEGATIVE_INFINITY
      flow.sparedUntilMs = Number.NEGATIVE_INFINITY
      return flow
    }
    return null
  }
}
