// The ends of the latest connections that have left a table. It keeps no object for any of them.
import { EndsMap } from './ends-map.ts'
import type { PacketEnds } from './observation.ts'

export class RecentEnds {
  readonly #minSize: number
  #newer = new EndsMap<true>()
  #older = new EndsMap<true>()
  #newerSize = 0

  /** Remembers between `minSize` and twice as many. */
  constructor(minSize: number) {
    this.#minSize = minSize
  }

  add({ source, destination }: PacketEnds): void {
    if (this.#newerSize === this.#minSize) {
      this.#older = this.#newer
      this.#newer = new EndsMap()
      this.#newerSize = 0
    }
    this.#newer.set(source, destination, true)
    this.#newerSize++
  }

  /** Either direction counts. */
  has({ source, destination }: PacketEnds): boolean {
    return [this.#newer, this.#older].some((ends) => ends.get(source, destination) ?? ends.get(destination, source))
  }
}
