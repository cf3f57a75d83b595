// The loop with which tests wait for something outside their process. It does not use Vitest, because a benchmark uses it too.
import { setTimeout as pause } from 'node:timers/promises'

/**
 * The limit of a wait for a condition. It only catches a hang, so a busy machine must not reach it. It is below the interval of a
 * reconciler's safety check, so a repair within it was caused by an event.
 */
export const WAIT_LIMIT_MS = 120_000

export type Absent = false | '' | null | undefined

interface Patience {
  /** What is waited for, for the message of a failure. */
  readonly what?: string
  readonly limitMs?: number
  readonly intervalMs?: number
}

/**
 * Returns the first result of `check` that is not false or empty. An error of `check` counts as "not yet".
 * @throws at the limit: the error of the last check, so that a failed assertion shows its difference
 */
export async function until<T>(
  check: () => T | Absent | Promise<T | Absent>,
  { what, limitMs = WAIT_LIMIT_MS, intervalMs = 2 }: Patience = {},
): Promise<T> {
  const deadline = performance.now() + limitMs
  for (;;) {
    const isLast = performance.now() >= deadline
    try {
      const result = await check()
      if (result) return result
    } catch (cause) {
      if (isLast) throw what === undefined ? cause : new Error(`gave up waiting for ${what}: ${cause}`, { cause })
    }
    if (isLast) throw new Error(`gave up waiting for ${what ?? check} after ${limitMs} ms`)
    await pause(intervalMs)
  }
}
