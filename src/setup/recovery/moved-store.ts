// Whether the first host has an address that its nodes may not know. Its announcements do not pass every firewall.
import { orNull } from '../../base/or-null.ts'
import { hasFirstHostMoved } from '../../model/state/moved-first-host.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { STORE_DIRECTORY } from '../etcd/layout.ts'
import { readJoinAddress } from '../members/provision.ts'

/** Returns the address for `join`, if this host has the only member and has had another address. */
export function readMovedStoreAddress(stateDirectory: string): string | undefined {
  if (readSetupRole(stateDirectory) !== 'first' || new KnownMembers(stateDirectory).read().members.length > 1)
    return undefined
  if (!hasFirstHostMoved(stateDirectory)) return undefined
  // Other checks report a store whose files are damaged.
  return orNull(() => readJoinAddress(STORE_DIRECTORY)) ?? undefined
}
