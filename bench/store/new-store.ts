// A store as `init` creates it, with its data on disk, and without a keeper.
import { mkdtempSync, rmSync } from 'node:fs'
import { systemClock } from '../../src/base/clock.ts'
import { retrying } from '../../src/base/poll.ts'
import { DEFAULT_STORE_PORT, storePaths } from '../../src/setup/etcd/layout.ts'
import { etcdArguments } from '../../src/setup/etcd/member-config.ts'
import { startEtcd } from '../../src/setup/etcd/process.ts'
import { ETCD_START_MS, findEtcd, prepareStore } from '../../src/setup/members/prepare.ts'
import { provisionStore } from '../../src/setup/members/provision.ts'

const CONFIG = '{"Network":"10.0.0.0/8","Backend":{"Type":"vxlan"}}'

export async function withNewStore<T>(work: (directory: string) => Promise<T>): Promise<T> {
  const files = mkdtempSync('/var/tmp/flannelette-bench-')
  const directory = `${files}/store`
  const plan = { directory, etcd: findEtcd(), addresses: ['127.0.0.1'], port: DEFAULT_STORE_PORT, clock: systemClock() }
  await prepareStore(plan)
  const etcd = startEtcd(etcdArguments(plan.etcd, storePaths(directory).config))
  try {
    await retrying(plan, ETCD_START_MS, () => provisionStore({ directory, restartEtcd: async () => {} }, CONFIG))
    return await work(directory)
  } finally {
    await etcd.stop()
    rmSync(files, { recursive: true })
  }
}
