// The steps by which the folder of `add-member` becomes a voting member, and by which a member leaves the store.

import { chmodSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import type { Clock } from '../../base/clock.ts'
import { type FlanneletteError, usageError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { FIRST_HOST, placeholder, sh, step } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { readTlsMaterial } from '../../daemon/store/etcd/credentials.ts'
import { isRevokedAt, shakeHands } from '../../daemon/store/etcd/handshake.ts'
import { certificatesIn } from '../../daemon/store/tls-trust.ts'
import type { Trust } from '../../model/state/store-trust.ts'
import { setupError } from '../changes/record.ts'
import { isWrongPassword, withEtcd } from '../etcd/client.ts'
import { hasStore, httpsUrl, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { type Member, memberConfig, peerUrl, readMemberConfig } from '../etcd/member-config.ts'
import { readVersions } from '../etcd/member-http.ts'
import { type PublishedMember, publishMembers, readMembers } from '../etcd/member-keys.ts'
import { readEtcdVersion, refuseOtherVersion } from '../etcd/version.ts'
import { keyIdOf, memberOptions, readMemberCertificate } from '../logins/member-login.ts'
import { atOwnMember } from '../logins/root-login.ts'
import { installTrust } from '../logins/trust.ts'
import { listedMember, removeMember } from './membership.ts'

const RESPONSE_MS = 10_000

/** The key comes first, so that a removal that is killed leaves no secret. */
const COPIED_FILES = ['memberKey', 'memberCa', 'memberChain', 'trustedClients'] as const

/** Returns whether the directory has a member without the secrets of the first host. */
export function isFurtherMember(directory: string): boolean {
  return existsSync(storePaths(directory).config) && !hasStore(directory)
}

export function isMemberFolder(folder: string): boolean {
  return isFurtherMember(folder) && COPIED_FILES.every((name) => existsSync(storePaths(folder)[name]))
}

/** @throws FlanneletteError `usage` unless `add-member` of the node's network has written the folder */
export function readMemberFolder(folder: string, node: EtcdOptions): Member {
  const paths = storePaths(folder)
  if (!isMemberFolder(folder)) {
    const remedy = 'Copy the whole folder that add-member wrote on the first host.'
    throw usageError(`${folder} is not the folder of a member`, remedy)
  }
  const [ca] = certificatesIn(readOwnFile(paths.memberCa, 'certificate'))
  if (ca !== undefined && certificatesIn(readTlsMaterial(node).ca ?? '').includes(ca)) return readMemberConfig(folder)
  throw usageError(
    `${folder} belongs to another network`,
    step(
      'Write a folder for this network.',
      sh`flannelette add-member ${placeholder('ADDRESS')} ${placeholder('NEW_FOLDER')}`,
      FIRST_HOST,
    ),
  )
}

export interface ListedMember extends Member {
  readonly id: string
  readonly isLearner: boolean
  /** A member that has started once cannot start again without its data. */
  readonly hasStarted: boolean
}

/**
 * Finds the member of a folder in the store, and checks that this host's etcd can run it. Changes nothing.
 * @param login that of the member
 * @param node that of the host's node
 * @throws FlanneletteError `setup-failed`, `store-unreadable`
 */
export async function checkMember(member: Member, login: EtcdOptions, node: EtcdOptions, etcd: string) {
  const published = await withEtcd(node, readMembers)
  const own = published.find(({ url }) => url === httpsUrl(member.address, member.port))
  if (own === undefined) throw unknownMember(member)
  // A folder that was made without a user has none until the first host has seen its etcd run.
  const hasStarted = own.keyId !== null && (await hasMemberStarted(member, own.id, login))
  const others = published.filter((other) => other !== own)
  const versions = await Promise.all(others.map(({ url }) => readVersions(url, readTlsMaterial(node), RESPONSE_MS)))
  refuseOtherVersion(
    await readEtcdVersion(etcd),
    versions.flatMap((version) => version?.server ?? []),
  )
  return {
    ...member,
    // The members may have changed since `add-member`, and etcd refuses to start with another list.
    others: others.map(({ address }) => `${address}=${peerUrl({ address, port: member.port })}`),
    id: own.id,
    isLearner: own.isLearner,
    hasStarted,
  } satisfies ListedMember
}

/** A member has no name before its first start. @throws FlanneletteError as `checkMember` */
async function hasMemberStarted(member: Member, id: string, login: EtcdOptions): Promise<boolean> {
  const listed = await withEtcd(login, (etcd) => listedMember(etcd, id)).catch((error: unknown) => {
    throw isWrongPassword(error) ? unknownMember(member) : error
  })
  if (listed === undefined) throw unknownMember(member)
  return listed.name !== ''
}

export function unknownMember({ address }: Member): FlanneletteError {
  const again = sh`flannelette add-member ${address} ${placeholder('NEW_FOLDER')}`
  return setupError('the store does not accept this folder any more', step('Write a new folder.', again, FIRST_HOST))
}

/**
 * Creates `directory`, which appears whole or not at all.
 * @param trust that of the store, which may have changed since `add-member`
 */
export function installMember(folder: string, directory: string, member: Member, trust: Trust | null): void {
  const work = `${directory}.installing`
  rmSync(work, { recursive: true, force: true })
  mkdirSync(work)
  // The user of etcd must reach its files, whatever the umask is.
  chmodSync(work, 0o711)
  mkdirSync(storePaths(work).member, { mode: 0o700 })
  for (const name of COPIED_FILES) {
    writePrivateFile(storePaths(work)[name], readOwnFile(storePaths(folder)[name], 'certificate'))
  }
  if (trust !== null) installTrust(work, trust)
  writePrivateFile(storePaths(work).config, memberConfig({ ...member, directory }))
  renameSync(work, directory)
}

/** Removes the files that `add-member` has written. Anything else in the folder stays. */
export function removeMemberFiles(folder: string): void {
  const paths = storePaths(folder)
  for (const name of [...COPIED_FILES, 'appliedTrust', 'config'] as const) rmSync(paths[name], { force: true })
  // A folder of 0.12.0 has this file too.
  rmSync(`${paths.member}/revoked.crl`, { force: true })
}

/**
 * Takes the member in `directory` out of the store. Resolves with the members that stay; with `null` if it is not in the store,
 * or is the only one.
 * @param login that of the member, or of root
 * @throws FlanneletteError `store-unreadable`, `store-refused`
 */
export async function leaveStore(
  directory: string,
  login: EtcdOptions,
  clock: Clock,
): Promise<PublishedMember[] | null> {
  const keyId = keyIdOf(readMemberCertificate(directory))
  const members = await withEtcd(login, publishMembers).catch(async (error: unknown) => {
    if (isWrongPassword(error) && !(await isInService(directory, login))) return []
    throw error
  })
  const own = members.find((member) => member.keyId === keyId)
  if (own === undefined || members.every((member) => member === own || member.isLearner)) return null
  await removeMember(login, own.id, clock).catch((error: unknown) => {
    // The first host deletes the user of a member as soon as that is removed.
    if (!isWrongPassword(error)) throw error
  })
  return members.filter((member) => member !== own)
}

/** Resolves with whether `remove-node` has removed this host: the store refuses its certificate, and its etcd has ended. */
export async function wasExpelled(directory: string, login: EtcdOptions): Promise<boolean> {
  const tls = readTlsMaterial(login)
  if ((await shakeHands(httpsUrl('127.0.0.1', readMemberConfig(directory).port), tls)) !== null) return false
  return (await Promise.all(login.endpoints.map((url) => isRevokedAt(url, tls)))).includes(true)
}

/** A removed member has lost its user, and its etcd has ended. One whose user the first host has yet to create still runs. */
function isInService(directory: string, login: EtcdOptions): Promise<boolean> {
  return withEtcd(atOwnMember(directory, memberOptions(directory, login)), async () => true).catch(isWrongPassword)
}
