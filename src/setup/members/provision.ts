// What the first host does as etcd's user `root`: it writes the network config, and prints and replaces the token.

import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { withPort } from '../../base/text.ts'
import { type Login, type NodeAccess, otherEndpoints, putConfigIfAbsent, retrying, withEtcd } from '../etcd/client.ts'
import { DEFAULT_STORE_PORT, readStoreRecord, writeStoreRecord } from '../etcd/layout.ts'
import { readNodePassword, STORE_USERS, upgradeStore } from '../logins/accounts.ts'
import { setPassword } from '../logins/passwords.ts'
import { asRoot, readCa, rootOptions, tlsTexts } from '../logins/root-login.ts'
import { formatToken, newPassword, pinOf } from '../logins/token.ts'
import { actAsFirstMember } from './first-member.ts'
import { ETCD_START_MS } from './prepare.ts'

export { asRoot, rootOptions }

export interface JoinLine {
  /** With the port, unless that is the default. */
  readonly address: string
  readonly token: string
}

const LOCK_WAIT_MS = 20_000

/** Waits for the etcd of `prepareStore`, and writes the network config unless it has one. Returns the config in force. */
export async function provisionStore(request: {
  readonly directory: string
  readonly networkConfig: string
  /** Resolves with the login of this host's node; with `null` if that is the shared one. */
  readonly invitedLogin?: () => Promise<Login | null>
  readonly signal?: AbortSignal | undefined
}): Promise<JoinLine & { access: NodeAccess; networkConfig: string }> {
  const { directory, signal } = request
  const root = rootOptions(directory)
  await retrying(ETCD_START_MS, signal, () =>
    asRoot(root, async (etcd) => {
      await upgradeStore(etcd)
      await actAsFirstMember(etcd, directory)
    }),
  )
  const networkConfig = await putConfigIfAbsent(root, request.networkConfig)
  const invited = await request.invitedLogin?.()
  const access = await retrying(ETCD_START_MS, signal, () =>
    withEtcd(root, async (etcd) => ({
      ...(invited ?? { username: STORE_USERS.node, password: await readNodePassword(etcd) }),
      endpoints: [...root.endpoints, ...(await otherEndpoints(etcd))],
      ...tlsTexts(directory),
    })),
  )
  return { ...readJoinLine(directory), access, networkConfig }
}

/** Needs no running etcd. @throws FlanneletteError `usage` without a store, `not-permitted` */
export function readJoinLine(directory: string): JoinLine {
  const { address, port, clientSeed, joinPassword } = readStoreRecord(directory)
  return {
    address: port === DEFAULT_STORE_PORT ? address : withPort(address, port),
    token: formatToken({ pin: pinOf(readCa(directory)), seed: clientSeed, secret: joinPassword }),
  }
}

/** Gives the user `join` a new password. etcd gets it first: after any failure a repetition brings both in line. */
export async function replaceToken(directory: string): Promise<void> {
  const root = rootOptions(directory)
  await withAccountsLock(directory, async () => {
    const password = newPassword()
    await setPassword(root, STORE_USERS.join, password)
    writeStoreRecord(directory, { ...readStoreRecord(directory), joinPassword: password })
  })
}

/** Runs `work` as the only command that changes users of the store. @throws FlanneletteError `device-busy` */
export async function withAccountsLock<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const release = await holdFileLock(`${directory}/token.lock`, LOCK_WAIT_MS)
  if (release === null) {
    const message = 'another command is changing the token or an invitation'
    throw new FlanneletteError('device-busy', message, {
      remedy: 'Wait until it has finished, then repeat this command.',
    })
  }
  try {
    return await work()
  } finally {
    release()
  }
}
