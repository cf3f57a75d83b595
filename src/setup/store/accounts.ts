// The users of a store that `init` created. Each has one role of the same name.
//
// The token holds the password of `join`, who may read the password of `node` and nothing else. Nodes keep only that second
// password, so they continue when the token is replaced.
import type { Etcd3 } from 'etcd3'
import { FlanneletteError } from '../../base/errors.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { type KeyRange, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { NETWORK_PREFIX } from './access.ts'
import type { StoreRecord } from './layout.ts'
import { MEMBER_KEYS } from './members.ts'
import { newPassword } from './token.ts'

export const STORE_USERS = { root: 'root', join: 'join', node: 'node' } as const

const NODE_PASSWORD_KEY = '/flannelette/node-password'

type Grant = readonly ['Read' | 'Readwrite', KeyRange]

/** `upgradeStore` gives an existing store the rights that are added here. */
export const GRANTS: Readonly<Record<keyof typeof STORE_USERS, readonly Grant[]>> = {
  // etcd gives the role of this name every right.
  root: [],
  join: [['Read', { from: NODE_PASSWORD_KEY, to: null }]],
  node: [
    ['Read', { from: keyUnder(NETWORK_PREFIX, 'config'), to: null }],
    // flanneld lists and watches the leases without the final slash.
    ['Read', keysUnder(keyUnder(NETWORK_PREFIX, 'subnets'))],
    ['Readwrite', keysUnder(keyUnder(NETWORK_PREFIX, 'subnets/'))],
    // The name that a node writes with its lease.
    ['Readwrite', keysUnder(keyUnder(NETWORK_PREFIX, 'names/'))],
    ['Read', MEMBER_KEYS],
  ],
}

/** Creates users and roles in an empty etcd, and switches authentication on. */
export async function createAccounts({ auth, kv }: Etcd3, { rootPassword, joinPassword }: StoreRecord): Promise<void> {
  const passwords = { root: rootPassword, join: joinPassword, node: newPassword() }
  await kv.put({ key: Buffer.from(NODE_PASSWORD_KEY), value: Buffer.from(passwords.node) })
  for (const name of Object.values(STORE_USERS)) {
    await auth.roleAdd({ name })
    for (const [permType, { from, to }] of GRANTS[name]) {
      const perm = { permType, key: Buffer.from(from), range_end: Buffer.from(to ?? '') }
      await auth.roleGrantPermission({ name, perm })
    }
    await auth.userAdd({ name, password: passwords[name] })
    await auth.userGrantRole({ user: name, role: name })
  }
  await auth.authEnable()
}

/** The password goes into a file of variables, so only plain characters pass. @throws FlanneletteError `store-refused` */
export async function readNodePassword({ kv }: Etcd3): Promise<string> {
  const { kvs } = await kv.range({ key: Buffer.from(NODE_PASSWORD_KEY) })
  const password = kvs[0]?.value.toString() ?? ''
  if (/^[\w+/=.-]{1,72}$/.test(password)) return password
  const remedy = `write the password of the user ${STORE_USERS.node} there: up to 72 letters and digits`
  throw new FlanneletteError('store-refused', `etcd has no usable password at ${NODE_PASSWORD_KEY}`, { remedy })
}
