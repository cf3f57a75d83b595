// Gives a store of an earlier version what this version needs. A repetition writes nothing.
import type { Etcd3 } from 'etcd3'
import { grantMissingRights } from './accounts.ts'
import { publishMembers } from './members.ts'

/** Call it as root. It creates no user: the operator may have ended the shared login. */
export async function upgradeStore(etcd: Etcd3): Promise<void> {
  await grantMissingRights(etcd)
  await publishMembers(etcd)
}
