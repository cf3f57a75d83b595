// The end of the login and the certificate that the hosts of a store of 0.11.0 share.
import { invitedUser } from '../../config/invited-user.ts'
import type { KeyValue } from '../../daemon/store/etcd/calls.ts'
import { setRights } from '../logins/accounts.ts'
import { hostGrants } from '../logins/invitations.ts'
import { requestKeys } from '../logins/login-request.ts'
import { deleteSharedAccounts, SHARED_USERS } from '../logins/shared-accounts.ts'
import { amendTrust, outdatedMembers } from '../logins/trust.ts'
import type { ListedNode } from '../node-list.ts'
import { type Desk, type Register, withAccounts } from './register.ts'

/** @param requests a host deletes its request when it has stored its certificate */
export function needsSharedLogin({ admitted, invitation, awaited }: ListedNode, requests: readonly KeyValue[] = []) {
  if (awaited !== undefined) return false
  if (admitted === 'shared-token') return true
  if (invitation === null) return false
  const { from } = requestKeys(invitedUser(invitation))
  return invitation.key === undefined || requests.some(({ key }) => key.startsWith(from))
}

/** @param leaving a node that does not count */
export function mayRetireSharedLogin(register: Register, leaving?: ListedNode): boolean {
  const { trust, nodes, requests } = register
  if (trust.sharedCertificate === null || outdatedMembers(register).length > 0) return false
  return nodes.every((node) => node === leaving || !needsSharedLogin(node, requests))
}

/** The trust goes last: as long as it has the certificate, a repetition does all steps again. */
export async function retireSharedLogin(desk: Desk, { nodes }: Pick<Register, 'nodes'>): Promise<void> {
  await withAccounts(desk, async (etcd) => {
    await deleteSharedAccounts(etcd)
    for (const user of Object.values(SHARED_USERS)) await etcd.delete().prefix(requestKeys(user).from)
    for (const { invitation } of nodes) {
      if (invitation?.key) await setRights(etcd, invitedUser(invitation), hostGrants(invitation))
    }
  })
  // Its key could sign other certificates, so a revocation would not do.
  await amendTrust(desk.calls, () => ({ sharedCertificate: null }))
}
