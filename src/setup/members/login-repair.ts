// Finds and repairs the logins for which a member has stored the empty password; passwords.ts has the cause. The damage stays
// in that member's database after an upgrade, and passes to other members with its snapshots.

import type { Etcd3 } from 'etcd3'
import { remedyText, sh, step } from '../../base/remedy.ts'
import { nameOperand } from '../../base/shell-command.ts'
import { sanitize } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { isWrongPassword, withCalls, withEtcd } from '../etcd/client.ts'
import { readStoreRecord } from '../etcd/layout.ts'
import { deleteMemberUser, memberUser, otherEndpoints, publishMembers, readMembers } from '../etcd/member-keys.ts'
import { hasNodePassword, readNodePassword, STORE_USERS } from '../logins/accounts.ts'
import { invitationPassword, readInvitations } from '../logins/invitations.ts'
import { keyIdOf, memberPassword } from '../logins/member-login.ts'
import { setPassword } from '../logins/passwords.ts'
import { asRoot, rootOptions } from '../logins/root-login.ts'
import { readCertificateAt } from './first-member.ts'
import { replaceToken, withAccountsLock } from './provision.ts'

/** Writes the password of an existing user again if a member refuses it. Call it with the lock of the accounts. */
export async function repairLogin(root: EtcdOptions, username: string, password: string): Promise<void> {
  const endpoints = [...root.endpoints, ...(await asRoot(root, otherEndpoints))]
  const refusals = await Promise.all(
    endpoints.map((url) =>
      withEtcd({ ...root, endpoints: [url], username, password }, async () => false).catch(isWrongPassword),
    ),
  )
  if (refusals.includes(true)) await setPassword(root, username, password)
}

/**
 * Checks every login at one member, and repairs the damaged ones on all. It creates no user.
 * @param directory the store of the first host
 * @throws FlanneletteError of the store, also if that member does not answer
 */
export async function repairLoginsAt(url: string, directory: string, log: (sentence: string) => void): Promise<void> {
  const passwords = await knownPasswords(directory)
  const damaged = await asRoot({ ...rootOptions(directory), endpoints: [url] }, async (etcd) => {
    const names: string[] = []
    for (const name of (await etcd.auth.userList()).users) {
      // The right password comes first, because etcd logs each failed login.
      const password = passwords.get(name)
      if (password !== undefined && (await accepts(etcd, name, password))) continue
      if (await accepts(etcd, name, '')) names.push(name)
    }
    return names
  })
  for (const name of damaged) {
    const outcome = await repair(name, directory)
    log(`found the etcd user ${sanitize(name)} with an empty password at ${url}; ${outcome}`)
  }
}

/** Resolves with what was done, for the log. */
async function repair(name: string, directory: string): Promise<string> {
  const root = rootOptions(directory)
  // After a restore, store.json may have a token that was replaced, which must not become valid again.
  const isTokenValid = () => asRoot(root, (etcd) => accepts(etcd, name, readStoreRecord(directory).joinPassword))
  if (name === STORE_USERS.join && !(await isTokenValid())) {
    await replaceToken(directory)
    return 'replaced the token'
  }
  return withAccountsLock(directory, async () => {
    // A command may have changed the password since the check.
    const password = (await knownPasswords(directory)).get(name)
    if (password !== undefined) {
      await setPassword(root, name, password)
      return 'wrote its password again'
    }
    if (await asRoot(root, (etcd) => forgetMemberKey(etcd, name))) return 'deleted it until its member runs'
    return remedyText(
      step('Set a password.', sh`etcdctl user passwd ${nameOperand(name)}`, 'the member with the oldest etcd'),
    )
  })
}

/** Resolves with the passwords by user. That of a member is known only while the member runs. */
async function knownPasswords(directory: string): Promise<Map<string, string>> {
  const root = rootOptions(directory)
  const { rootPassword, joinPassword } = readStoreRecord(directory)
  const passwords = new Map<string, string>([
    [STORE_USERS.root, rootPassword],
    [STORE_USERS.join, joinPassword],
  ])
  for (const invitation of await withCalls(root, readInvitations)) {
    passwords.set(invitedUser(invitation), invitationPassword(invitation, rootPassword))
  }
  await asRoot(root, async (etcd) => {
    if (await hasNodePassword(etcd)) passwords.set(STORE_USERS.node, await readNodePassword(etcd))
    for (const { url } of (await readMembers(etcd)).filter(({ isFirst }) => !isFirst)) {
      const certificate = await readCertificateAt(url, directory)
      if (certificate !== null) passwords.set(memberUser(keyIdOf(certificate)), memberPassword(directory, certificate))
    }
  })
  return passwords
}

/** Deletes the user of a member, so that `actAsFirstMember` creates it again. Resolves with false for any other user. */
async function forgetMemberKey(etcd: Etcd3, name: string): Promise<boolean> {
  for (const { id, keyId } of await readMembers(etcd)) {
    if (keyId === null || memberUser(keyId) !== name) continue
    await deleteMemberUser(etcd, keyId)
    await publishMembers(etcd, { [id]: { keyId: null } })
    return true
  }
  return false
}

async function accepts({ auth }: Etcd3, name: string, password: string): Promise<boolean> {
  try {
    await auth.authenticate({ name, password })
    return true
  } catch (error) {
    if (isWrongPassword(error)) return false
    throw error
  }
}
