// The heartbeat of a daemon, which systemd's watchdog and the supervisor of `--supervise` receive. A beat proves that the main
// thread runs and that every dataplane worker has completed a turn. It does not depend on the store or on readiness: a restart
// would not change those.

/** Resolves when a part of the daemon has answered. */
type Ping = () => Promise<void> | undefined

export class Liveness {
  readonly #pings: Ping[] = []

  /** Makes every later beat wait for the response to `ping`. */
  watch(ping: Ping): void {
    this.#pings.push(ping)
  }

  /** Forgets all parts, when they have ended. */
  clear(): void {
    this.#pings.length = 0
  }

  /** Calls `beat` at this interval while all parts answer, until the returned function is called. */
  every(intervalMs: number, beat: () => void): () => void {
    let isWaiting = false
    let isStopped = false
    const check = async () => {
      if (isWaiting) return
      isWaiting = true
      await Promise.all(this.#pings.map((ping) => ping()))
      isWaiting = false
      if (!isStopped) beat()
    }
    const timer = setInterval(() => void check(), intervalMs).unref()
    return () => {
      isStopped = true
      clearInterval(timer)
    }
  }
}
