// The part of `init --restore` that concerns the store, for a store in a temporary directory.

import { systemClock } from '../../../src/base/clock.ts'
import { findEtcd } from '../../../src/setup/members/prepare.ts'
import type { RestorePlan } from '../../../src/setup/recovery/backup/restore-plan.ts'
import { withBackup } from '../../../src/setup/recovery/backup/restore-snapshot.ts'
import { restoreStore } from '../../../src/setup/recovery/backup/restore-store.ts'

/** Resolves with all that the restore has reported. */
export async function restoreFrom(
  file: string,
  directory: string,
  changes: Partial<RestorePlan> = {},
): Promise<string> {
  const lines: string[] = []
  const print = (line: string): void => void lines.push(line)
  await withBackup({ file, directory }, (unpacked) =>
    restoreStore({
      clock: systemClock(),
      ...unpacked,
      directory,
      etcd: findEtcd(),
      service: { isRunning: async () => false, stop: async () => {} },
      knownEndpoints: [],
      stateDirectory: null,
      agrees: async () => true,
      report: { changed: print, warn: print, note: print },
      ...changes,
    }),
  )
  return lines.join('\n')
}
