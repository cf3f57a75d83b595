// Whether the store on this first host has had another address, which some nodes may still use.
import { silentLog } from '../../base/log.ts'
import { StateDirectory } from './state-directory.ts'
import { KnownMembers } from './store-members.ts'

/** After a restore on a new disk, only `init` knows the earlier address. */
export function hasFirstHostMoved(stateDirectory: string): boolean {
  const state = new StateDirectory(stateDirectory, silentLog)
  const lease = state.readLease()?.lease
  if (lease === undefined) return false
  return state.readFormerAddresses(lease).length > 0 || new KnownMembers(stateDirectory).read().hasMoved
}
