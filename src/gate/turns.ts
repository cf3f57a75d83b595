// A queue of work that runs one at a time. Unlike `SerialQueue`, it keeps nothing of work that is given up while it waits.

export class Turns {
  /** Each starts its work. The first one runs. */
  readonly #starts = new Set<() => void>()

  /** @throws the reason of the signal, if that aborts before the work has begun */
  async run(work: () => Promise<void>, gone?: AbortSignal): Promise<void> {
    gone?.throwIfAborted()
    let start = (): void => {}
    const turn = new Promise<void>((resolve) => {
      start = resolve
    })
    gone?.addEventListener('abort', start)
    if (this.#starts.add(start).size === 1) start()
    try {
      await turn
      gone?.throwIfAborted()
      await work()
    } finally {
      gone?.removeEventListener('abort', start)
      this.#starts.delete(start)
      const [first] = this.#starts
      first?.()
    }
  }
}
