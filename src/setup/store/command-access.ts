// The access of a command to the store of this host's node.
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { hasStore, STORE_DIRECTORY } from './etcd/layout.ts'
import { rootOptions } from './first-host/provision.ts'

export interface StoreAccess {
  /** With the endpoints of all members that the node knows. */
  readonly etcd: EtcdOptions
  /** True if the login is etcd's user `root`. */
  readonly isRoot: boolean
}

/** Returns the login of root on the first host, else that of the node. @throws FlanneletteError `store-unreadable` */
export function storeAccess(options: RunOptions, directory = STORE_DIRECTORY): StoreAccess {
  // A host that has left keeps its store, and may have joined another network since.
  const isRoot = readSetupRole(options.stateDirectory) === 'first' && hasStore(directory)
  const etcd: EtcdOptions = isRoot ? { ...rootOptions(directory), setupRole: 'first' } : options.etcd
  return { etcd: { ...etcd, endpoints: new KnownMembers(options.stateDirectory).endpoints(etcd.endpoints) }, isRoot }
}
