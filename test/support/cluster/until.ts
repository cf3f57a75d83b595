// Waits for a state of the cluster. It does not use Vitest, because the benchmark uses it too.
import { setTimeout as pause } from 'node:timers/promises'

/** Catches hangs: a busy machine alone does not reach it. */
export const PATIENCE_MS = 300_000

type Absent = false | '' | null | undefined

/** Returns the first result that is not false or empty. An error of `check` counts as "not yet", and ends up in the message. */
export async function until<T>(
  what: string,
  check: () => T | Absent | Promise<T | Absent>,
  intervalMs = 500,
): Promise<T> {
  const deadline = performance.now() + PATIENCE_MS
  let lastError = ''
  while (performance.now() < deadline) {
    try {
      const result = await check()
      if (result) return result
      lastError = ''
    } catch (error) {
      lastError = `: ${error}`
    }
    await pause(intervalMs)
  }
  throw new Error(`gave up waiting for ${what}${lastError}`)
}
