// Limits concurrency: asynchronous calls run one after the other in the order of submission, or a few at a time.

export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve()

  /** Runs `work` after all work submitted before it, even if that failed. Resolves or rejects as `work` does. */
  run<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work)
    this.#last = done.catch(() => {})
    return done
  }

  /** Resolves once all work submitted so far has ended. Never rejects. */
  async idle(): Promise<void> {
    await this.#last
  }
}

/** Maps `items` with at most `limit` calls in progress. The results have the order of the items. */
export async function mapConcurrently<T, R>(items: readonly T[], limit: number, map: (item: T) => Promise<R>) {
  const results: R[] = []
  // The workers share one iterator, so each item is taken once.
  const remaining = items.entries()
  const worker = async () => {
    for (const [index, item] of remaining) results[index] = await map(item)
  }
  await Promise.all(Array.from({ length: limit }, worker))
  return results
}

/** Joins the calls of one turn of the event loop, and those that arrive during a batch, into one call of `runBatch`. */
export function batched<T, R>(runBatch: (items: readonly T[]) => Promise<readonly R[]>): (item: T) => Promise<R> {
  const queue = new SerialQueue()
  let open: { readonly items: T[]; readonly results: Promise<readonly R[]> } | null = null
  const runOpenBatch = async () => {
    await new Promise((resolve) => setTimeout(resolve))
    const { items } = open!
    open = null
    return runBatch(items)
  }
  return async (item) => {
    open ??= { items: [], results: queue.run(runOpenBatch) }
    const index = open.items.length
    open.items.push(item)
    return (await open.results)[index]!
  }
}
