// A short use of the store by a command that is not the daemon.
import { countingOnlyWaits, systemClock } from '../base/clock.ts'
import { silentLog } from '../base/log.ts'
import type { RunOptions } from '../config/options.ts'
import { type LeaseStore, withDeadline } from '../model/lease/lease-store.ts'
import { openStore } from './daemon.ts'

/**
 * Opens the store for `use`, and closes it afterwards.
 * @param limitMs the time for which all of `use` may wait. Default: that of one call of the daemon. Loading the store's
 * client does not count, which takes many seconds on a slow board.
 * @throws FlanneletteError of the store
 */
export async function withStore<T>(
  options: RunOptions,
  use: (store: LeaseStore) => Promise<T>,
  limitMs?: number,
): Promise<T> {
  const clock = systemClock()
  const store = await openStore(options, silentLog, clock)
  try {
    return await withDeadline(countingOnlyWaits(clock), use(store), store.name, limitMs)
  } finally {
    await store.close()
  }
}
