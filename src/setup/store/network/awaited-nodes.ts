// The nodes that a new store knows only from the memory of another node.
import type { RunOptions } from '../../../config/options.ts'
import { withStore } from '../../../daemon/with-store.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { isVacant } from '../../../model/lease/vacant-lease.ts'
import { readSnapshot } from './node-list.ts'

/** Resolves with the leases that have no holder, which a node publishes as soon as it uses the store. */
export function readAwaitedLeases(options: RunOptions): Promise<Lease[]> {
  const reading = withStore(options, async (store) => {
    const leases = (await readSnapshot(store)).leases.filter((lease) => !isVacant(lease))
    const holders = await Promise.all(leases.map((lease) => store.readHolder?.(lease)))
    return leases.filter((_, index) => !holders[index])
  })
  // The result serves only advice, and the daemon reports a store that cannot be read.
  return reading.catch(() => [])
}
