// Waits for a condition that no event reports.
import { setTimeout as pause } from 'node:timers/promises'
import { isAlive, type ProcessIdentity } from '../../host/process.ts'

interface Polling {
  readonly limitMs: number
  readonly pollMs?: number
  /** The process that is to bring the condition about. */
  readonly program?: ProcessIdentity
  readonly signal?: AbortSignal | undefined
}

/** Resolves with false if the limit passes or the program exits first. @throws the reason of the signal */
export async function pollUntil(isMet: () => boolean | Promise<boolean>, polling: Polling): Promise<boolean> {
  const { limitMs, pollMs = 20, program, signal } = polling
  const deadline = performance.now() + limitMs
  while (!(await isMet())) {
    signal?.throwIfAborted()
    if ((program !== undefined && !isAlive(program)) || performance.now() > deadline) return false
    await pause(pollMs)
  }
  return true
}
