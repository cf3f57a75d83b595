// The two users that all hosts of a store of 0.11.0 share. Its token has the password of `join`, who may read that of `node`.
import type { Etcd3 } from 'etcd3'
import { FlanneletteError } from '../../base/errors.ts'
import { PRINT_JOIN_COMMAND } from '../changes/common-steps.ts'
import { deleteAccount } from './accounts.ts'

export const SHARED_USERS = { join: 'join', node: 'node' } as const

const NODE_PASSWORD_KEY = Buffer.from('/flannelette/node-password')

/** The password goes into a file of variables, so only plain characters pass. @throws FlanneletteError `store-refused` */
export async function readNodePassword({ kv }: Etcd3): Promise<string> {
  const password = (await kv.range({ key: NODE_PASSWORD_KEY })).kvs[0]?.value.toString() ?? ''
  if (/^[\w+/=.-]{1,72}$/.test(password)) return password
  const message = `etcd has no usable password at ${NODE_PASSWORD_KEY}`
  throw new FlanneletteError('store-refused', message, { remedy: PRINT_JOIN_COMMAND })
}

export async function deleteSharedAccounts(etcd: Etcd3): Promise<void> {
  for (const name of Object.values(SHARED_USERS)) await deleteAccount(etcd, name)
  await etcd.kv.deleteRange({ key: NODE_PASSWORD_KEY })
}
