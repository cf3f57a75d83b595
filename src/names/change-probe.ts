// Notices that files have changed. It reads none of them, because status.json can have megabytes.
import { statSync } from 'node:fs'
import type { ReconcilerOptions } from '../base/reconciler.ts'

const PROBE_MS = 1000

/** Returns a probe that fails once after each change of a file, or of the entries of a directory. */
export function changeProbe(paths: readonly string[]): NonNullable<ReconcilerOptions['probe']> {
  const readTimes = () => paths.map((path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs).join()
  let times = readTimes()
  const isIntact = (): boolean => {
    const previous = times
    times = readTimes()
    return times === previous
  }
  return { everyMs: PROBE_MS, isIntact }
}
