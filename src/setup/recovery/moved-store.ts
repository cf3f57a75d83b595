// Whether the first host has an address that its nodes may not know. Its announcements do not pass every firewall.
import { silentLog } from '../../base/log.ts'
import { orNull } from '../../base/or-null.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { STORE_DIRECTORY } from '../etcd/layout.ts'
import { readJoinAddress } from '../members/provision.ts'

/** Returns the address for `join`, if this host has the only member and has had another address. */
export function readMovedStoreAddress(stateDirectory: string): string | undefined {
  if (readSetupRole(stateDirectory) !== 'first' || new KnownMembers(stateDirectory).read().members.length > 1)
    return undefined
  const state = new StateDirectory(stateDirectory, silentLog)
  const lease = state.readLease()?.lease
  if (lease === undefined || state.readFormerAddresses(lease).length === 0) return undefined
  // Other checks report a store whose files are damaged.
  return orNull(() => readJoinAddress(STORE_DIRECTORY)) ?? undefined
}
