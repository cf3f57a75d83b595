// Finds and repairs the logins for which a member has stored the empty password; passwords.ts has the cause. The damage stays
// in that member's database after an upgrade, and passes to other members with its snapshots.

import type { Etcd3 } from 'etcd3'
import { remedyText, sh, step } from '../../base/remedy.ts'
import { nameOperand } from '../../base/shell-command.ts'
import { sanitize } from '../../base/text.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { readRegister, withRootConnection } from '../admission/register.ts'
import { seedOf } from '../admission/tokens.ts'
import { isWrongPassword } from '../etcd/client.ts'
import { readStoreRecord } from '../etcd/layout.ts'
import { deleteMemberUser, memberUser, publishMembers, readMembers } from '../etcd/member-keys.ts'
import { ROOT_USER } from '../logins/accounts.ts'
import { hostPassword } from '../logins/host-record.ts'
import { keyIdOf, memberPassword } from '../logins/member-login.ts'
import { atOldestMember } from '../logins/passwords.ts'
import { asRoot, rootOptions, withAccountsLock } from '../logins/root-login.ts'
import { tokenLogin } from '../logins/token.ts'
import { readCertificateAt } from './first-member.ts'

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
  return withAccountsLock(directory, async () => {
    // A command may have changed the password since the check.
    const password = (await knownPasswords(directory)).get(name)
    if (password !== undefined) {
      const write = ({ auth }: Etcd3) => auth.userChangePassword({ name, password })
      await asRoot(root, (etcd) => atOldestMember(root, etcd, write))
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
  const secrets = readStoreRecord(directory)
  const passwords = new Map<string, string>([[ROOT_USER, secrets.rootPassword]])
  const { nodes, tokens } = await withRootConnection(directory, readRegister)
  for (const { record } of nodes) {
    if (record) passwords.set(invitedUser(record), hostPassword(record, secrets.rootPassword))
  }
  for (const { username, password } of tokens.map((token) => tokenLogin(seedOf({ secrets }, token)))) {
    passwords.set(username, password)
  }
  await asRoot(root, async (etcd) => {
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
