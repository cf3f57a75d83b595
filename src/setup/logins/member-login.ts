// The login of a further member, with which it promotes, moves and removes itself. Its user has the role `root`, which gives
// it nothing new: a member has all data, and takes part in every write.
//
// The password is derived from the shared secret (ECDH) of the member's key and the CA's key. Each side computes it from its
// private key and the other's certificate, so it is never copied, and every stored folder of a member has one.

import { createHash, createPrivateKey, diffieHellman, hkdfSync, X509Certificate } from 'node:crypto'
import type { Etcd3 } from 'etcd3'
import { readOwnFile } from '../../base/own-file.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { storePaths } from '../etcd/layout.ts'
import { clientUrlsOfOthers, readMemberConfig } from '../etcd/member-config.ts'
import { memberUser } from '../etcd/member-keys.ts'
import { ROOT_USER } from './accounts.ts'
import { atOldestMember } from './passwords.ts'
import { rootOptions } from './root-login.ts'

export function keyIdOf({ publicKey }: Pick<X509Certificate, 'publicKey'>): string {
  const key = publicKey.export({ type: 'spki', format: 'der' })
  return createHash('sha256').update(key).digest('hex').slice(0, 16)
}

export function readMemberCertificate(directory: string): X509Certificate {
  return new X509Certificate(readOwnFile(storePaths(directory).memberChain, 'certificate'))
}

/** Returns the options of the member in `directory`. @param node those of the host's node, for TLS and endpoints */
export function memberOptions(directory: string, node: EtcdOptions): EtcdOptions {
  const { memberKey, memberCa } = storePaths(directory)
  return {
    ...node,
    endpoints: [...new Set([...node.endpoints, ...clientUrlsOfOthers(readMemberConfig(directory))])],
    username: memberUser(keyIdOf(readMemberCertificate(directory))),
    password: sharedPassword(memberKey, new X509Certificate(readOwnFile(memberCa, 'certificate'))),
  }
}

/** Creates the user of the member with that certificate, unless it exists. @param directory the store of the first host */
export async function createMemberUser(etcd: Etcd3, directory: string, member: X509Certificate): Promise<void> {
  const { auth } = etcd
  const name = memberUser(keyIdOf(member))
  if (!(await auth.userList()).users.includes(name)) {
    const password = memberPassword(directory, member)
    await atOldestMember(rootOptions(directory), etcd, (oldest) => oldest.auth.userAdd({ name, password }))
  }
  await auth.userGrantRole({ user: name, role: ROOT_USER })
}

/** @param directory the store of the first host */
export function memberPassword(directory: string, member: X509Certificate): string {
  return sharedPassword(storePaths(directory).caKey, member)
}

function sharedPassword(keyFile: string, { publicKey }: X509Certificate): string {
  const secret = diffieHellman({ privateKey: createPrivateKey(readOwnFile(keyFile, 'certificate')), publicKey })
  return Buffer.from(hkdfSync('sha256', secret, '', 'flannelette member login', 16)).toString('hex')
}
