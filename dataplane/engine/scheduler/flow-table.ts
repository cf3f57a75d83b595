// Finds the state of a flow in a backlog by the flow's hash.
import { DOUBLE_ZERO } from '../../memory/double.ts'
import { Flow } from './lane.ts'

/** A hash selects a bucket of so many slots. Powers of two. */
const BUCKET_SLOTS = 8
const SLOTS = 4096

/** Two flows never share a queue, because one of them might wait for a dead peer. */
export class FlowTable {
  /** A slot gets its object when it is first used. */
  readonly #flows: (Flow | null)[] = Array.from({ length: SLOTS }, () => null)
  #uses = DOUBLE_ZERO

  /** A new flow replaces the least recently used one that does not wait. Returns `null` if all flows of its bucket wait. */
  find(hash: number): Flow | null {
    const first = hash & (SLOTS - BUCKET_SLOTS)
    let found: Flow | null = null
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      const flow = this.#flows[slot] ?? this.#create(slot)
      const isOwn = flow.hash === hash || flow.lastUse === 0
      if (isOwn || (flow.lane === null && (found === null || flow.lastUse < found.lastUse))) found = flow
      if (isOwn) break
    }
    if (found === null) return null
    if (found.hash !== hash) found.reset(hash)
    this.#uses += 1
    found.lastUse = this.#uses
    return found
  }

  #create(slot: number): Flow {
    this.#flows[slot] = new Flow()
    return this.#flows[slot]
  }
}
