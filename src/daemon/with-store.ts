// A short use of the store by a command that is not the daemon.
import { systemClock } from '../base/clock.ts'
import { silentLog } from '../base/log.ts'
import type { RunOptions } from '../config/options.ts'
import { type LeaseStore, withDeadline } from '../model/lease/lease-store.ts'
import { openStore } from './daemon.ts'

/**
 * Opens the store for `use`, and closes it afterwards.
 * @param limitMs the time for all of `use`. Default: that of one call of the daemon.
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
    return await withDeadline(clock, use(store), store.name, limitMs)
  } finally {
    await store.close()
  }
}
