// The users and roles of a store that `init` created. Each host and each token has a user with the role `invited`, which reads
// the network. A host also has a role for its own keys. The gate does not rely on these rights, but a member of 0.12.0 does.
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
  const { auth } = etcd
  const hasRole = grants.length > 0
  // Each call is a write to the disks of all members, even one that lists users. Those that are sent together share one.
  const add = () => Promise.allSettled([auth.userAdd({ name, password }), hasRole && auth.roleAdd({ name })])
  if ((await add()).some(({ status }) => status === 'rejected')) {
    await deleteAccount(etcd, name)
    for (const result of await add()) if (result.status === 'rejected') throw result.reason
  }
  const rights = grants.map((grant) => grantRight(etcd, name, grant))
  await Promise.all([...rights, hasRole && auth.userGrantRole({ user: name, role: name })])
  await auth.userGrantRole({ user: name, role: READER_ROLE })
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
  const [isUser, { roles }] = await Promise.all([hasUser(etcd, name), etcd.auth.roleList()])
  if (isUser) await etcd.auth.userDelete({ name })
  if (roles.includes(name)) await etcd.auth.roleDelete({ role: name })
}

/** Creates a missing role. Each change of a role ends the logins of all nodes, so a right that exists is not granted again. */
export async function grantMissingRights(etcd: Etcd3, name: string, grants: readonly Grant[]): Promise<void> {
  const { auth } = etcd
  if (!(await auth.roleList()).roles.includes(name)) await auth.roleAdd({ name })
  const { perm: granted } = await auth.roleGet({ role: name })
  for (const grant of grants) {
    if (!granted.some((perm) => isRange(perm, grant[1]))) await grantRight(etcd, name, grant)
  }
}

async function grantRight({ auth }: Etcd3, name: string, [permType, { from, to }]: Grant): Promise<void> {
  const perm = { permType, key: Buffer.from(from), range_end: Buffer.from(to ?? '') }
  await auth.roleGrantPermission({ name, perm })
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
