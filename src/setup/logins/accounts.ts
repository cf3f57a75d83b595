// The users of a store that `init` created. Each has one role of the same name.
//
// The token holds the password of `join`, who may read the password of `node` and nothing else. Nodes keep only that second
// password, so they continue when the token is replaced. These two users are the shared login; invitations.ts has the users of
// single hosts.
import type { Etcd3 } from 'etcd3'
import { FlanneletteError } from '../../base/errors.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { type KeyRange, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import type { StoreRecord } from '../etcd/layout.ts'
import { MEMBER_KEYS, publishMembers } from '../etcd/member-keys.ts'
import { newPassword } from './token.ts'

export const STORE_USERS = { root: 'root', join: 'join', node: 'node' } as const

export const INVITED_ROLE = 'invited'
export const INVITATIONS_PREFIX = '/flannelette/hosts/'

const NODE_PASSWORD_KEY = '/flannelette/node-password'

type Grant = readonly ['Read' | 'Readwrite', KeyRange]

const NETWORK_READS: readonly Grant[] = [
  ['Read', { from: keyUnder(NETWORK_PREFIX, 'config'), to: null }],
  // flanneld lists and watches the leases without the final slash.
  ['Read', keysUnder(keyUnder(NETWORK_PREFIX, 'subnets'))],
  ['Read', MEMBER_KEYS],
  ['Read', keysUnder(INVITATIONS_PREFIX)],
  ['Read', keysUnder(LAST_HOLDERS_PREFIX)],
]
const NAME_KEYS = keysUnder(keyUnder(NETWORK_PREFIX, 'names/'))

/** By role. `upgradeStore` gives an existing store the rights that are added here. */
export const GRANTS: Readonly<Record<keyof typeof STORE_USERS | typeof INVITED_ROLE, readonly Grant[]>> = {
  // etcd gives the role of this name every right.
  root: [],
  join: [['Read', { from: NODE_PASSWORD_KEY, to: null }]],
  node: [...NETWORK_READS, ['Readwrite', keysUnder(keyUnder(NETWORK_PREFIX, 'subnets/'))], ['Readwrite', NAME_KEYS]],
  invited: [...NETWORK_READS, ['Read', NAME_KEYS]],
}

/** Creates users and roles in an empty etcd, and switches authentication on. */
export async function createAccounts(etcd: Etcd3, record: StoreRecord, isInviteOnly: boolean): Promise<void> {
  const { auth, kv } = etcd
  await grantMissingRights(etcd)
  await addUser(etcd, STORE_USERS.root, record.rootPassword)
  if (!isInviteOnly) {
    const nodePassword = newPassword()
    await kv.put({ key: Buffer.from(NODE_PASSWORD_KEY), value: Buffer.from(nodePassword) })
    await addUser(etcd, STORE_USERS.join, record.joinPassword)
    await addUser(etcd, STORE_USERS.node, nodePassword)
  }
  await auth.authEnable()
}

/** Adds a user with the role of the same name. In a store with several members, connect by `atOldestMember`. */
export async function addUser({ auth }: Etcd3, name: string, password: string): Promise<void> {
  await auth.userAdd({ name, password })
  await auth.userGrantRole({ user: name, role: name })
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

/** Resolves with false for a store that admits hosts only by invitation. */
export function hasSharedLogin(etcd: Etcd3): Promise<boolean> {
  return hasUser(etcd, STORE_USERS.join)
}

/** The roles stay, as in a store that `init --invite-only` has made. */
export async function deleteSharedUsers(etcd: Etcd3): Promise<void> {
  for (const name of [STORE_USERS.join, STORE_USERS.node]) {
    if (await hasUser(etcd, name)) await etcd.auth.userDelete({ name })
  }
}

export async function hasNodePassword({ kv }: Etcd3): Promise<boolean> {
  const { kvs } = await kv.range({ key: Buffer.from(NODE_PASSWORD_KEY) })
  return kvs.length > 0
}

export async function deleteNodePassword({ kv }: Etcd3): Promise<void> {
  await kv.deleteRange({ key: Buffer.from(NODE_PASSWORD_KEY) })
}

/** The password goes into a file of variables, so only plain characters pass. @throws FlanneletteError `store-refused` */
export async function readNodePassword({ kv }: Etcd3): Promise<string> {
  const { kvs } = await kv.range({ key: Buffer.from(NODE_PASSWORD_KEY) })
  const password = kvs[0]?.value.toString() ?? ''
  if (/^[\w+/=.-]{1,72}$/.test(password)) return password
  const remedy = `Write the password of the user ${STORE_USERS.node} to that key. Use up to 72 letters and digits.`
  throw new FlanneletteError('store-refused', `etcd has no usable password at ${NODE_PASSWORD_KEY}`, { remedy })
}

/** Brings the stored roles up to date, as root. It creates no user: the operator may have ended the shared login. */
export async function upgradeStore(etcd: Etcd3): Promise<void> {
  await grantMissingRights(etcd)
  await publishMembers(etcd)
}

/** Each change of a role ends the logins of all nodes, so a right that exists is not granted again. */
async function grantMissingRights({ auth }: Etcd3): Promise<void> {
  const { roles } = await auth.roleList()
  for (const [name, grants] of Object.entries(GRANTS)) {
    if (!roles.includes(name)) await auth.roleAdd({ name })
    const { perm: granted } = await auth.roleGet({ role: name })
    for (const [permType, { from, to }] of grants) {
      const perm = { permType, key: Buffer.from(from), range_end: Buffer.from(to ?? '') }
      const exists = granted.some(({ key, range_end }) => key.equals(perm.key) && range_end.equals(perm.range_end))
      if (!exists) await auth.roleGrantPermission({ name, perm })
    }
  }
}
