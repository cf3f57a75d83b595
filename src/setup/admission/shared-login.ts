// The end of the login and the certificate that the hosts of a store of 0.11.0 share.
import { invitedUser } from '../../config/invited-user.ts'
import type { KeyValue } from '../../daemon/store/etcd/calls.ts'
import { setRights } from '../logins/accounts.ts'
import { hostGrants } from '../logins/host-record.ts'
import { requestKeys } from '../logins/login-request.ts'
import { deleteSharedAccounts, SHARED_USERS } from '../logins/shared-accounts.ts'
import { amendTrust, outdatedMembers } from '../logins/trust.ts'
import type { ListedNode } from '../node-list.ts'
import { type Register, type RootConnection, withAccounts } from './register.ts'

/** @param requests a host deletes its request when it has stored its certificate */
export function needsSharedLogin({ admitted, record, awaited }: ListedNode, requests: readonly KeyValue[] = []) {
  if (awaited !== undefined) return false
  if (admitted === 'shared-token') return true
  if (record === null) return false
  const { from } = requestKeys(invitedUser(record))
  return record.key === undefined || requests.some(({ key }) => key.startsWith(from))
}

/** @param leaving a node that does not count */
export function mayRetireSharedLogin(register: Register, leaving?: ListedNode): boolean {
  const { trust, nodes, requests } = register
  if (trust.sharedCertificate === null || outdatedMembers(register).length > 0) return false
  return nodes.every((node) => node === leaving || !needsSharedLogin(node, requests))
}

/** The trust goes last: as long as it has the certificate, a repetition does all steps again. */
export async function retireSharedLogin(connection: RootConnection, { nodes }: Pick<Register, 'nodes'>): Promise<void> {
  await withAccounts(connection, async (etcd) => {
    await deleteSharedAccounts(etcd)
    for (const user of Object.values(SHARED_USERS)) await etcd.delete().prefix(requestKeys(user).from)
    for (const { record } of nodes) {
      if (record?.key) await setRights(etcd, invitedUser(record), hostGrants(record))
    }
  })
  // Its key could sign other certificates, so a revocation would not do.
  await amendTrust(connection.calls, () => ({ sharedCertificate: null }))
}
