// Asks each member of the store of `init` for its health and its version. This works without a quorum and without a daemon.

import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { NODE_TLS_FILES } from '../../model/state/setup-record.ts'
import { hostIn, knownMembers } from '../../model/state/store-members.ts'
import { lostQuorum, type StoreHealth } from '../../model/status/store-health.ts'
import { readTlsMaterial, type TlsMaterial, withEtcd } from '../etcd/client.ts'
import { httpsUrl, STORE_DIRECTORY, storePaths } from '../etcd/layout.ts'
import { readMemberConfig } from '../etcd/member-config.ts'
import { probeMember } from '../etcd/member-http.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { hasName } from '../logins/certificates.ts'
import { readMemberCertificate } from '../logins/member-login.ts'
import { seesSharedLogin } from '../logins/shared-login.ts'
import { readLocalEtcd } from './local-etcd.ts'
import { evaluateStore } from './problems.ts'

/** A member that is switched off delays `status` by this time. */
const RESPONSE_MS = 3000

export const NODE_TLS = { caFile: NODE_TLS_FILES.ca, certFile: NODE_TLS_FILES.cert, keyFile: NODE_TLS_FILES.key }

/**
 * Asks the members that a node has last learned. Resolves with `null` for another store, and for a user who is not root.
 * @param configured the node's endpoints, because a node with the shared login may never have learned a member
 */
export async function readHealthAsNode(
  stateDirectory: string,
  configured: readonly string[] = [],
): Promise<StoreHealth | null> {
  const learned = knownMembers(stateDirectory)?.read().members
  if (learned === undefined) return null
  const sharesLogin = seesSharedLogin(stateDirectory)
  const urls = sharesLogin && learned.length === 0 ? configured : learned
  // The daemon reports files that it cannot use, and so does `findHostFault`.
  const tls = orNull(() => readTlsMaterial(NODE_TLS))
  return tls === null ? null : probeStore(urls, tls, STORE_DIRECTORY, sharesLogin)
}

/** Asks the members that the store lists now. Resolves with `null` if it does not list them. */
export async function readHealth(login: EtcdOptions, directory = STORE_DIRECTORY): Promise<StoreHealth | null> {
  // The callers have done their work, which a store that has just gone away must not turn into a failure.
  const members = await withEtcd(login, readMembers).catch(() => [])
  const urls = members.filter(({ isLearner }) => !isLearner).map(({ url }) => url)
  return probeStore(urls.sort(), readTlsMaterial(login), directory)
}

/** Returns the error to report for a store that has not answered: the loss of its quorum, if that is the cause. */
export async function explainLostQuorum(error: unknown, stateDirectory: string): Promise<unknown> {
  if (!(error instanceof FlanneletteError) || !['store-unreadable', 'setup-timeout'].includes(error.code)) return error
  const problem = lostQuorum(await readHealthAsNode(stateDirectory))
  if (problem === undefined) return error
  return new FlanneletteError(error.code, problem.message, { remedy: problem.remedy, cause: error })
}

/** @param mayRefuse true if a member of this store may refuse the node's certificate, which looks like another store */
async function probeStore(
  urls: readonly string[],
  tls: TlsMaterial,
  directory: string,
  mayRefuse = false,
): Promise<StoreHealth | null> {
  if (urls.length === 0) return null
  // Most hosts have no member.
  const ownUrl = orNull(() => findOwnUrl(urls, tls, directory))
  const ungated: string[] = []
  const members = await Promise.all(
    urls.map(async (url) => {
      const isThisHost = url === ownUrl
      // A host that is behind NAT or has moved does not reach its member at the published address.
      const target = isThisHost ? httpsUrl('127.0.0.1', Number(new URL(url).port)) : url
      const { lacksGate, ...probe } = await probeMember(target, tls, RESPONSE_MS)
      if (lacksGate) ungated.push(hostIn(url))
      const { state, version } = probe
      return { address: hostIn(url), isThisHost, ...(mayRefuse ? { state, version } : probe) }
    }),
  )
  return evaluateStore(members, ownUrl === null ? null : await readLocalEtcd(directory), ungated.sort())
}

/** The certificate of the first host also has its earlier addresses, of which a store without a quorum still lists one. */
function findOwnUrl(urls: readonly string[], { ca }: TlsMaterial, directory: string): string | null {
  // A host may have kept the store of an earlier network.
  if (readOwnFile(storePaths(directory).memberCa, 'certificate') !== ca) return null
  const { address } = readMemberConfig(directory)
  const certificate = readMemberCertificate(directory)
  return urls.find((url) => hostIn(url) === address) ?? urls.find((url) => hasName(certificate, hostIn(url))) ?? null
}
