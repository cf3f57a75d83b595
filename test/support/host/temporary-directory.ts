// A temporary directory that is removed after the test.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

/** Call inside a test. The removal is retried, because a background write may still be running. */
export function temporaryDirectory(): string {
  return directoryIn(tmpdir())
}

/** Unit tests have their temporary directories in memory. This one is where the machine has its own. */
export function temporaryDirectoryOnDisk(): string {
  return directoryIn(process.env.FLANNELETTE_TEST_DISK ?? tmpdir())
}

/** For the state of a daemon under test: in memory it keeps the counters in status.json current. */
export function temporaryDirectoryInMemory(): string {
  return directoryIn('/dev/shm')
}

function directoryIn(parent: string): string {
  const path = mkdtempSync(join(parent, 'flx-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true, maxRetries: 10 }))
  return path
}
