// Adds a member to the store of `init`, and writes the files with which another host runs it.
import { mkdirSync, rmSync } from 'node:fs'
import type { Etcd3, IMember } from 'etcd3'
import { usageError } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { retrying } from './access.ts'
import { certifyMember, LOOPBACK_NAMES } from './certificates.ts'
import { clientIdentity } from './client-identity.ts'
import { actAsFirstMember } from './first-member.ts'
import { readStoreRecord, STORE_DIRECTORY, storePaths, writePrivateFile } from './layout.ts'
import { memberConfig, peerUrl } from './member-config.ts'
import { createMemberUser, keyIdOf, readMemberCertificate } from './member-login.ts'
import { deleteMemberUser, hexId, publishMembers } from './members.ts'
import { SETTLE_MS } from './membership.ts'
import { asRoot, rootOptions } from './provision.ts'
import { upgradeStore } from './upgrade.ts'

export interface NewMember {
  /** The directory of the store on this host, and `home` that on the member's host. */
  readonly directory: string
  readonly home: string
  readonly address: string
  /** The directory to create, which the operator copies to `home`. */
  readonly target: string
}

/**
 * Adds a learner, which does not vote: the store keeps its quorum if the member never starts. A repetition for a learner
 * writes a new folder, and ends the login of the previous one.
 * Returns the member's ID as etcdctl writes it.
 * @throws FlanneletteError `usage`, `store-unreadable`, `store-refused`, `host-command`
 */
export async function addMember({ directory, home, address, target }: NewMember): Promise<string> {
  const { port, clientSeed } = readStoreRecord(directory)
  const member = { directory: home, address, port }
  const url = peerUrl(member)
  createTarget(target)
  try {
    mkdirSync(storePaths(target).member, { mode: 0o700 })
    await certifyMember(directory, target, [address, ...LOOPBACK_NAMES])
    writePrivateFile(storePaths(target).clientCertificate, clientIdentity(clientSeed).certPem)
    const root = rootOptions(directory)
    const add = async (etcd: Etcd3) => {
      await upgradeStore(etcd)
      await actAsFirstMember(etcd, directory)
      const listed = await addLearner(etcd, url)
      await admit(etcd, directory, hexId(listed.find(({ peerURLs }) => peerURLs.includes(url))!.ID), target)
      return listed
    }
    const members = await retrying(SETTLE_MS, undefined, () => asRoot(root, add))
    const added = members.find(({ peerURLs }) => peerURLs.includes(url))!
    const others = members.flatMap((other) => (other === added ? [] : `${other.name}=${other.peerURLs[0]}`))
    writePrivateFile(storePaths(target).config, memberConfig({ ...member, others }))
    return hexId(added.ID)
  } catch (error) {
    rmSync(target, { recursive: true, force: true })
    throw error
  }
}

function createTarget(target: string): void {
  try {
    mkdirSync(target, { mode: 0o711 })
  } catch (error) {
    throw usageError(`cannot create the directory: ${(error as Error).message}`, 'give a path that does not exist yet')
  }
}

/** Gives the member the login that belongs to the key in `target`. */
async function admit(etcd: Etcd3, directory: string, id: string, target: string): Promise<void> {
  const certificate = readMemberCertificate(target)
  const keyId = keyIdOf(certificate)
  const previous = (await publishMembers(etcd)).find((member) => member.id === id)?.keyId ?? keyId
  if (previous !== keyId) await deleteMemberUser(etcd, previous)
  await publishMembers(etcd, { [id]: { keyId } })
  await createMemberUser(etcd, directory, certificate)
}

/** Returns all members. A member has no name before its first start. */
async function addLearner({ cluster }: Etcd3, url: string): Promise<IMember[]> {
  const { members } = await cluster.memberList({})
  const known = members.find(({ peerURLs }) => peerURLs.includes(url))
  if (known?.name === '') return members
  if (known?.isLearner === false) {
    throw usageError(`${url} is a member already`, `if its data are lost: ${removal(known)}`)
  }
  const learner = members.find(({ isLearner }) => isLearner)
  if (learner !== undefined && learner !== known) {
    const message = `etcd allows one learner at a time, and ${learner.peerURLs[0]} is one`
    throw usageError(message, `run flannelette join --member there first, or give it up: ${removal(learner)}`)
  }
  // A learner that has started cannot start again without its data.
  if (known !== undefined) await cluster.memberRemove({ ID: known.ID })
  return (await cluster.memberAdd({ peerURLs: [url], isLearner: true })).members
}

function removal({ ID }: IMember): string {
  const variables = storePaths(STORE_DIRECTORY).etcdctlVariables
  return `${shellCommand('.', variables)} && ${shellCommand('etcdctl', 'member', 'remove', hexId(ID))}`
}
