// The health of the store of `init` with what a repair has left to do, for `doctor` and `status`.
import { orNull } from '../../base/or-null.ts'
import type { StoreHealth } from '../../model/status/store-health.ts'
import { NodeOptions } from '../../setup/changes/node-options.ts'
import { readHealthAsNode } from '../../setup/members/read-health.ts'
import { withUnfinishedRepair } from '../../setup/recovery/unfinished-repair.ts'
import { systemTools } from '../setup/system-tools.ts'
import { unitStartOf } from '../start-flags.ts'

/** @param asksHosts see `withUnfinishedRepair` */
export async function readStoreHealth(stateDirectory: string, { asksHosts = true } = {}): Promise<StoreHealth | null> {
  // Another check reports options that cannot be read.
  const options = orNull(() => new NodeOptions(unitStartOf).run)
  const health = await readHealthAsNode(stateDirectory, options?.etcd.endpoints)
  return health === null || options === null ? health : withUnfinishedRepair(health, options, asksHosts, systemTools())
}
