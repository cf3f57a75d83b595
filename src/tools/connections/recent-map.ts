// A map of limited size, which forgets the entry that was set longest ago.

export class RecentMap<Key, Value> extends Map<Key, Value> {
  readonly #maxSize: number
  readonly #onForget: ((value: Value) => void) | undefined
  /** An iterator also visits later entries. A new one would first step over the holes that deleted entries have left. */
  #oldest: Iterator<[Key, Value]> | null = null

  constructor(maxSize: number, onForget?: (value: Value) => void) {
    super()
    this.#maxSize = maxSize
    this.#onForget = onForget
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (this.size <= this.#maxSize) return this
    this.#oldest ??= this.entries()
    const [oldestKey, oldest] = this.#oldest.next().value!
    this.delete(oldestKey)
    this.#onForget?.(oldest)
    return this
  }
}
