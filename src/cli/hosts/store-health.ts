// The health of the store of `init` for `doctor`, which also searches for a second store.
import { orNull } from '../../base/or-null.ts'
import type { StoreHealth } from '../../model/status/store-health.ts'
import { NodeOptions } from '../../setup/changes/node-options.ts'
import { readHealthAsNode } from '../../setup/health/read-health.ts'
import { withSecondStore } from '../../setup/health/two-stores.ts'
import { unitStartOf } from '../start-flags.ts'

export async function readStoreHealth(stateDirectory: string): Promise<StoreHealth | null> {
  const health = await readHealthAsNode(stateDirectory)
  if (health === null) return null
  // Another check reports options that cannot be read.
  const options = orNull(() => new NodeOptions(unitStartOf).run)
  return options === null ? health : withSecondStore(health, options)
}
