// The loop with which tests wait for something outside their process. It does not use Vitest, because a benchmark uses it too.
import { setTimeout as pause } from 'node:timers/promises'

export type Absent = false | '' | null | undefined

interface Patience {
  /** What is waited for, for the message of a failure. */
  readonly what?: string
  /** Catches hangs: a busy machine alone must not reach it. */
  readonly limitMs?: number
  readonly intervalMs?: number
}

/**
 * Returns the first result of `check` that is not false or empty. An error of `check` counts as "not yet".
 * @throws at the limit: the error of the last check, so that a failed assertion shows its difference
 */
export async function until<T>(
  check: () => T | Absent | Promise<T | Absent>,
  { what, limitMs = 20_000, intervalMs = 2 }: Patience = {},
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
