// Reads the store of flanneld with the daemon's clients, which the tools may not import. It writes nothing.
import { parseNetworkConfig } from '../config/network-config.ts'
import type { RunOptions } from '../config/options.ts'
import { withStore } from '../daemon/with-store.ts'
import { readSnapshot } from '../setup/node-list.ts'
import { type StoreContent, UNKNOWN_STORE } from '../tools/flanneld/node.ts'

/** Resolves with the content of the first candidate that lists the leases, else with the failure of the first. */
export async function readFlanneldStore(candidates: readonly RunOptions[]): Promise<StoreContent> {
  const failures: StoreContent[] = []
  for (const options of candidates) {
    const content = await readContent(options)
    if (content.leases !== null) return content
    failures.push(content)
  }
  return failures[0] ?? UNKNOWN_STORE
}

async function readContent(options: RunOptions): Promise<StoreContent> {
  let known = UNKNOWN_STORE
  try {
    return await withStore(options, async (store) => {
      const { name, client } = store
      const readingConfig = store.readNetworkConfig().then(parseNetworkConfig)
      // The file of Kubernetes ends with flanneld's pod. An etcd without a config is not flanneld's, or has it in the v2 API.
      const config = await (store.hasLocalConfig ? readingConfig.catch(() => null) : readingConfig)
      known = { ...known, name, config, ...(client === null ? {} : { client }) }
      const { leases, unreadable } = await readSnapshot(store)
      return { ...known, leases, unreadable, problem: '' }
    })
  } catch (error) {
    // The remedy of the error is one for our daemon.
    return { ...known, problem: (error as Error).message }
  }
}
