// The calls by which a node carries its state over to a new store.
import { silentLog } from '../../base/log.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { type ConfigWrite, RestoreGuard } from '../../daemon/store/etcd/restore-guard.ts'
import { type Lease, leaseKey } from '../../model/lease/lease.ts'
import { withCalls } from '../etcd/client.ts'
import { keptNameOf } from '../hosts/own-login.ts'
import { readRememberedNames } from '../hosts/remembered-names.ts'
import type { Application } from '../logins/login-request.ts'
import type { RememberedNetwork } from './change-plan.ts'

export type { ConfigWrite }

export async function readConfigWrite(login: EtcdOptions): Promise<ConfigWrite> {
  const key = { from: keyUnder(login.prefix, 'config'), to: null }
  const { pairs, clusterId } = await withCalls(login, (calls) => calls.range(key))
  // `verifyJoin` has just found the key.
  const { value: text, modRevision: revision, version: writes } = pairs[0]!
  return { text, clusterId, revision, writes }
}

/** See `RestoreGuard.accept`. */
export function acceptConfig(config: ConfigWrite, stateDirectory: string): void {
  new RestoreGuard({ stateDirectory, isDaemon: false, appliesConfig: true }, [], silentLog).accept(config)
}

/** Resolves with what the node asks of the new store: its own subnets, and the leases of these peers. */
export async function applicationWith(
  { own }: RememberedNetwork,
  peers: readonly Lease[],
  options: RunOptions,
): Promise<Application> {
  const nameOf = await readRememberedNames(options.stateDirectory)
  const remembered = peers.map((lease) => ({ lease, name: nameOf(lease) }))
  return { ...keptNameOf(options), subnets: leaseKey(own), replaces: true, peers: remembered }
}
