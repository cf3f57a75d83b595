// Lets the viewers of a page share the runs of `doctor`.
import { setTimeout as pause } from 'node:timers/promises'

/** Limits the probes that viewers can cause. */
const PAUSE_MS = 3000

/** Returns a function whose callers share one run. After a run, the next one waits for `pauseMs`. */
export function oneAtATime<T>(run: () => Promise<T>, pauseMs = PAUSE_MS): () => Promise<T> {
  let running: Promise<T> | null = null
  let paused = Promise.resolve()
  const runAfterPause = async (): Promise<T> => {
    await paused
    try {
      return await run()
    } finally {
      running = null
      paused = pause(pauseMs, undefined, { ref: false })
    }
  }
  return () => {
    running ??= runAfterPause()
    return running
  }
}
