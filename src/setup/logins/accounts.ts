// The users and roles of a store that `init` created. Each host and each token has a user, with a role of the same name for its
// own keys, and the role `invited`, which reads the network.
import type { Etcd3 } from 'etcd3'
import { keyUnder } from '../../config/etcd-options.ts'
import { HOST_RECORDS_PREFIX } from '../../config/invited-user.ts'
import { type KeyRange, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { MEMBER_KEYS } from '../etcd/member-keys.ts'

/** etcd gives the role of this name every right. */
export const ROOT_USER = 'root'
export const READER_ROLE = 'invited'

export type Grant = readonly ['Read' | 'Readwrite', KeyRange]

/** `upgradeStore` gives an existing store the rights that are added here. */
export const NETWORK_READS: readonly Grant[] = [
  ['Read', { from: keyUnder(NETWORK_PREFIX, 'config'), to: null }],
  // flanneld lists and watches the leases without the final slash.
  ['Read', keysUnder(keyUnder(NETWORK_PREFIX, 'subnets'))],
  ['Read', MEMBER_KEYS],
  ['Read', keysUnder(HOST_RECORDS_PREFIX)],
  ['Read', keysUnder(LAST_HOLDERS_PREFIX)],
  ['Read', keysUnder(keyUnder(NETWORK_PREFIX, 'names/'))],
]

/** Creates root in an empty etcd, and switches authentication on. */
export async function createAccounts(etcd: Etcd3, rootPassword: string): Promise<void> {
  await grantMissingRights(etcd, READER_ROLE, NETWORK_READS)
  await grantMissingRights(etcd, ROOT_USER, [])
  await etcd.auth.userAdd({ name: ROOT_USER, password: rootPassword })
  await etcd.auth.userGrantRole({ user: ROOT_USER, role: ROOT_USER })
  await etcd.auth.authEnable()
}

/**
 * Creates the user of a host or a token. It replaces an earlier one, and what an interrupted command has left of it.
 * In a store with several members, connect by `atOldestMember`.
 */
export async function createAccount(etcd: Etcd3, name: string, password: string, grants: readonly Grant[]) {
  await deleteAccount(etcd, name)
  await grantMissingRights(etcd, name, grants)
  await etcd.auth.userAdd({ name, password })
  for (const role of [name, READER_ROLE]) await etcd.auth.userGrantRole({ user: name, role })
}

/** Resolves with whether `createAccount` has run to its end. */
export async function hasAccount(etcd: Etcd3, name: string): Promise<boolean> {
  return (await hasUser(etcd, name)) && (await etcd.auth.userGet({ name })).roles.includes(READER_ROLE)
}

export async function hasUser({ auth }: Etcd3, name: string): Promise<boolean> {
  const { users } = await auth.userList()
  return users.includes(name)
}

/** Deletes a user and the role of the same name, as far as they exist. etcd ends the logins of that user at once. */
export async function deleteAccount(etcd: Etcd3, name: string): Promise<void> {
  if (await hasUser(etcd, name)) await etcd.auth.userDelete({ name })
  const { roles } = await etcd.auth.roleList()
  if (roles.includes(name)) await etcd.auth.roleDelete({ role: name })
}

/** Creates a missing role. Each change of a role ends the logins of all nodes, so a right that exists is not granted again. */
export async function grantMissingRights({ auth }: Etcd3, name: string, grants: readonly Grant[]): Promise<void> {
  if (!(await auth.roleList()).roles.includes(name)) await auth.roleAdd({ name })
  const { perm: granted } = await auth.roleGet({ role: name })
  for (const [permType, range] of grants) {
    if (granted.some((perm) => isRange(perm, range))) continue
    const perm = { permType, key: Buffer.from(range.from), range_end: Buffer.from(range.to ?? '') }
    await auth.roleGrantPermission({ name, perm })
  }
}

/** Gives a role these rights, and no others. */
export async function setRights(etcd: Etcd3, role: string, grants: readonly Grant[]): Promise<void> {
  await grantMissingRights(etcd, role, grants)
  for (const perm of (await etcd.auth.roleGet({ role })).perm) {
    if (grants.some(([, range]) => isRange(perm, range))) continue
    await etcd.auth.roleRevokePermission({ role, key: perm.key, range_end: perm.range_end })
  }
}

function isRange({ key, range_end }: { key: Buffer; range_end: Buffer }, { from, to }: KeyRange): boolean {
  return key.toString() === from && range_end.toString() === (to ?? '')
}
