// What the first host does for the members, because it alone has the key of the CA: it gives each its login.
import type { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import type { Etcd3 } from 'etcd3'
import { readOwnFile } from '../../base/own-file.ts'
import { tlsTrust } from '../../daemon/store/tls-trust.ts'
import { hostIn, type MemberEntry } from '../../model/state/store-members.ts'
import { clientIdentity } from './client-identity.ts'
import { readStoreRecord, storePaths } from './layout.ts'
import { peerUrl } from './member-config.ts'
import { createMemberUser, keyIdOf, readMemberCertificate } from './member-login.ts'
import { deleteMemberUser, publishMembers } from './members.ts'
import { answeringId, updatePeerUrl } from './membership.ts'

const HANDSHAKE_MS = 3000

/**
 * Publishes this host's member as the first, at its present address, and creates the users of members that version 0.3.0
 * has added. A repetition writes nothing. @param etcd root's connection to the member of this host
 */
export async function actAsFirstMember(etcd: Etcd3, directory: string): Promise<void> {
  const id = await answeringId(etcd)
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
  const host = hostIn(url)
  const { certPem: cert, keyPem: key } = clientIdentity(readStoreRecord(directory).clientSeed)
  const trust = tlsTrust(host, readOwnFile(storePaths(directory).ca, 'certificate'))
  const socket = connect({ host, port: Number(new URL(url).port), cert, key, ...trust, rejectUnauthorized: true })
  socket.on('error', () => {}) // an error after the handshake does not change the certificate
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(HANDSHAKE_MS) })
    return socket.getPeerX509Certificate() ?? null
  } catch {
    // The cause makes no difference to a caller, and the keeper asks again at its next round.
    return null
  } finally {
    socket.destroy()
  }
}
