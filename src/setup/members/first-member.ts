// What the first host does for the members, because it alone has the key of the CA: it gives each its login.
import type { X509Certificate } from 'node:crypto'
import type { Etcd3 } from 'etcd3'
import { shakeHands } from '../../daemon/store/etcd/handshake.ts'
import type { MemberEntry } from '../../model/state/store-members.ts'
import { readTlsMaterial } from '../etcd/client.ts'
import { readStoreRecord } from '../etcd/layout.ts'
import { peerUrl } from '../etcd/member-config.ts'
import { deleteMemberUser, publishMembers } from '../etcd/member-keys.ts'
import { createMemberUser, keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { rootOptions } from '../logins/root-login.ts'
import { respondingId, updatePeerUrl } from './membership.ts'

/**
 * Publishes this host's member as the first, at its present address, and creates the users of members that have
 * none. A repetition writes nothing. @param etcd root's connection to the member of this host
 */
export async function actAsFirstMember(etcd: Etcd3, directory: string): Promise<void> {
  const id = await respondingId(etcd)
  await updatePeerUrl(etcd, id, peerUrl(readStoreRecord(directory)))
  const ownKeyId = keyIdOf(readMemberCertificate(directory))
  const facts: Record<string, Partial<MemberEntry>> = {}
  for (const member of await publishMembers(etcd)) {
    if (member.id === id) {
      if (member.isFirst && member.keyId === ownKeyId) continue
      await deleteMemberUser(etcd, ownKeyId)
      facts[id] = { isFirst: true, keyId: ownKeyId }
    } else if (member.keyId === null) {
      const certificate = await readCertificateAt(member.url, directory)
      if (certificate === null) continue
      await createMemberUser(etcd, directory, certificate)
      facts[member.id] = { keyId: keyIdOf(certificate) }
    }
  }
  if (Object.keys(facts).length > 0) await publishMembers(etcd, facts)
}

/** Returns the verified certificate of a member; `null` while it does not run. */
export async function readCertificateAt(url: string, directory: string): Promise<X509Certificate | null> {
  return (await shakeHands(url, readTlsMaterial(rootOptions(directory))))?.certificate ?? null
}
