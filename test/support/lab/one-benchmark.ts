// The labs of `bench` have fixed names, so the test files that run it take turns.
import { beforeEach } from 'vitest'
import { holdFileLock } from '../../../src/base/file-lock.ts'

const LOCK = '/run/flannelette-test-bench.lock'
const WAIT_MS = 900_000

/** Each test of the calling scope waits until no other file's test runs a benchmark. */
export function oneBenchmarkAtATime(): void {
  beforeEach(async () => {
    const release = await holdFileLock(LOCK, WAIT_MS)
    if (release === null) throw new Error(`another test has held ${LOCK} for ${WAIT_MS} ms`)
    return release
  }, 2 * WAIT_MS)
}
