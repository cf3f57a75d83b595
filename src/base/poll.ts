// Waits for a condition that no event reports, up to a time limit.
//
// The last attempt begins after the limit. So a process that was stalled, or whose previous attempt was slow, never gives up
// on a condition that holds.

import { Backoff } from './backoff.ts'
import { type Clock, delay } from './clock.ts'
import { FlanneletteError } from './errors.ts'

export interface Waiter {
  readonly clock: Clock
  readonly signal?: AbortSignal | undefined
}

/** Each pause adds a tenth of the earlier ones to the first, so that many waiting hosts do not keep the store busy. */
const PAUSES = { firstMs: 100, maxMs: 2000, growth: 1.1 }

/**
 * Calls `read` until `isDone` accepts its result, or `limitMs` have passed. Resolves with the last result in both cases.
 * @throws the error of `read`; the reason of the signal
 */
export async function poll<T>(
  { clock, signal }: Waiter,
  limitMs: number,
  read: () => T | Promise<T>,
  isDone: (result: T) => boolean = Boolean,
): Promise<T> {
  const endMs = clock.bootMs() + limitMs
  const pauses = new Backoff(PAUSES)
  let isLast = limitMs <= 0
  for (;;) {
    signal?.throwIfAborted()
    const result = await read()
    if (isDone(result) || isLast) return result
    const leftMs = Math.max(endMs - clock.bootMs(), 0)
    const pauseMs = pauses.next()
    isLast = leftMs <= pauseMs
    await delay(clock, Math.min(pauseMs, leftMs), signal)
  }
}

/** Repeats a call while its error is retryable, for `limitMs`. @throws the last error; the reason of the signal */
export async function retrying<T>(waiter: Waiter, limitMs: number, call: () => Promise<T>): Promise<T> {
  const attempt = async () => (await Promise.allSettled([call()]))[0]
  const isFinal = (result: PromiseSettledResult<T>) => result.status === 'fulfilled' || !isRetryable(result.reason)
  const outcome = await poll(waiter, limitMs, attempt, isFinal)
  if (outcome.status === 'rejected') throw outcome.reason
  return outcome.value
}

export function isRetryable(error: unknown): boolean {
  return error instanceof FlanneletteError && error.retryable
}
