// Functions that remember results which are asked for more often than they change.

/** Caches the last result of `compute` while all arguments are identical (`===`). */
export function memoizeLast<Args extends readonly unknown[], Result>(
  compute: (...args: Args) => Result,
): (...args: Args) => Result {
  let last: { readonly args: Args; readonly result: Result } | null = null
  return (...args) => {
    if (last === null || args.some((arg, index) => arg !== last?.args[index])) last = { args, result: compute(...args) }
    return last.result
  }
}

/** Caches the result of `compute` until the running synchronous code has ended. */
export function memoizeForTurn<Result>(compute: () => Result): () => Result {
  let known: { readonly result: Result } | null = null
  return () => {
    if (known === null) {
      known = { result: compute() }
      queueMicrotask(() => {
        known = null
      })
    }
    return known.result
  }
}

/** Caches the result of `compute` (never `undefined`) per immutable object, as long as the object exists. */
export function memoizeByObject<Key extends object, Result>(compute: (key: Key) => Result): (key: Key) => Result {
  const known = new WeakMap<Key, Result>()
  return (key) => {
    const before = known.get(key)
    if (before !== undefined) return before
    const result = compute(key)
    known.set(key, result)
    return result
  }
}

/** Caches the result of `compute` (never `undefined`) per text, and starts anew once it has `capacity` of them. */
export function memoizeByText<Result>(compute: (text: string) => Result, capacity: number): (text: string) => Result {
  const known = new Map<string, Result>()
  return (text) => {
    const before = known.get(text)
    if (before !== undefined) return before
    if (known.size >= capacity) known.clear()
    const result = compute(text)
    known.set(text, result)
    return result
  }
}

/** Keeps an expensive reading for `lifetimeMs` after it has settled. */
export function cached<T>(read: () => Promise<T>, lifetimeMs: number): () => Promise<T> {
  let reading: Promise<T> | null = null
  const forget = (): void => {
    reading = null
  }
  return () => {
    reading ??= read().finally(() => setTimeout(forget, lifetimeMs).unref())
    return reading
  }
}
