// Waits for a state of the cluster, which may take minutes.
import { type Absent, until as untilWithin } from '../until.ts'

/** Catches hangs: a busy machine alone does not reach it. */
export const PATIENCE_MS = 300_000

export function until<T>(what: string, check: () => T | Absent | Promise<T | Absent>, intervalMs = 500): Promise<T> {
  return untilWithin(check, { what, limitMs: PATIENCE_MS, intervalMs })
}
