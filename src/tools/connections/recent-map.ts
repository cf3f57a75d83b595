// A map of limited size, which forgets the entry that was set longest ago.

export class RecentMap<Key, Value> extends Map<Key, Value> {
  readonly #maxSize: number
  readonly #onForget: ((value: Value) => void) | undefined

  constructor(maxSize: number, onForget?: (value: Value) => void) {
    super()
    this.#maxSize = maxSize
    this.#onForget = onForget
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (this.size <= this.#maxSize) return this
    const [oldestKey, oldest] = this.entries().next().value!
    this.delete(oldestKey)
    this.#onForget?.(oldest)
    return this
  }
}
