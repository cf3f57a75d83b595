// Holds the lookup of a name that may be about to appear. nginx exits if a name is missing at its start, so a lookup waits for a
// container that starts beside it. But a search domain makes a client ask for the same missing name again and again, so a name
// gets a further wait only after the containers of this host have changed, and only a few times.
import type { Clock } from '../base/clock.ts'
import { FairLimit } from './fair-limit.ts'

/** Docker's resolver waits 4 s. */
const MISSING_NAME_MS = 3000
const STOPPED_CONTAINER_MS = 1200
const MAX_WAITS_OF_NAME = 3
/** A missing name that no client has asked for in this time counts as new. */
const MEMORY_MS = 3_600_000
const MAX_MISSES = 10_000
const MAX_HELD_LOOKUPS = 1024

export interface Lookup {
  /**
   * `parent`: no container has the name, but names below it exist. `unowned`: containers claim it, but no host has it.
   * `stopped`: it has an address, and its container may soon run.
   */
  readonly state: 'unknown' | 'parent' | 'unowned' | 'stopped' | 'ready'
  readonly addresses: readonly string[]
}

export interface NameDirectory {
  lookUp(label: string, isOnThisHost: boolean): Lookup
  /** Returns the function that removes the listener. */
  onUpdate(listener: () => void): () => void
}

interface Miss {
  readonly state: Lookup['state']
  readonly askedMs: number
  readonly waits: number
  /** The end of the last wait. All lookups share it, such as those for A and AAAA. */
  readonly untilMs: number
  /** The count of the containers' changes at the start of that wait. */
  readonly changes: number
}

const isMissing = ({ state }: Lookup): boolean => state !== 'ready' && state !== 'stopped'
const isStopped = ({ state }: Lookup): boolean => state === 'stopped'

export class LookupWaits {
  readonly #names: NameDirectory
  readonly #clock: Clock
  readonly #held = new FairLimit(MAX_HELD_LOOKUPS)
  /** By label, in the order of their last lookups. */
  readonly #misses = new Map<string, Miss>()
  #changes = 0

  constructor(names: NameDirectory, clock: Clock) {
    this.#names = names
    this.#clock = clock
  }

  noteContainerChange(): void {
    this.#changes++
  }

  /** @param client its address */
  async resolve(label: string, client: string, isOnThisHost: boolean): Promise<Lookup> {
    const lookUp = () => this.#names.lookUp(label, isOnThisHost)
    let found = lookUp()
    if (isMissing(found)) {
      await this.#holdWhile(() => isMissing(lookUp()), this.#noteMiss(label, found.state), client)
      found = lookUp()
    }
    if (isStopped(found)) {
      // Redis Sentinel looks a failed server up at each attempt, and would not fail over while its lookups block.
      await this.#holdWhile(() => isStopped(lookUp()), this.#noteMiss(label, found.state), client)
      found = lookUp()
    }
    if (found.state === 'ready') this.#misses.delete(label)
    return found
  }

  /** Returns the time for which this lookup may wait. */
  #noteMiss(label: string, state: Lookup['state']): number {
    const nowMs = this.#clock.bootMs()
    const last = this.#misses.get(label)
    const untilMs = nowMs + (state === 'stopped' ? STOPPED_CONTAINER_MS : MISSING_NAME_MS)
    let miss: Miss = { state, askedMs: nowMs, waits: 1, untilMs, changes: this.#changes }
    if (last?.state === state && nowMs - last.askedMs < MEMORY_MS) {
      const waitsAgain = last.changes !== this.#changes && last.waits < MAX_WAITS_OF_NAME
      miss = waitsAgain ? { ...miss, waits: last.waits + 1 } : { ...last, askedMs: nowMs }
    }
    this.#misses.delete(label)
    this.#misses.set(label, miss)
    if (this.#misses.size > MAX_MISSES) this.#misses.delete(this.#misses.keys().next().value!)
    return miss.untilMs - nowMs
  }

  #holdWhile(condition: () => boolean, limitMs: number, client: string): Promise<void> {
    return new Promise((resolve) => {
      if (limitMs <= 0) return resolve()
      const end = (): void => {
        timer.cancel()
        stopListening()
        free()
        resolve()
      }
      const timer = this.#clock.after(limitMs, end)
      const stopListening = this.#names.onUpdate(() => {
        if (!condition()) end()
      })
      const free = this.#held.take(client, end)
    })
  }
}
