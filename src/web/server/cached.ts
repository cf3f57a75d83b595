// Keeps an expensive reading for a while, because an open page asks each second.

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
