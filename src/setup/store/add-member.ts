// Adds a member to the store of `init`, and writes the files with which another host runs it.
import { mkdirSync, rmSync } from 'node:fs'
import type { Etcd3, IMember } from 'etcd3'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { retrying } from './access.ts'
import { certifyMember } from './certificates.ts'
import { clientIdentity } from './client-identity.ts'
import { readStoreRecord, storePaths, writePrivateFile } from './layout.ts'
import { memberConfig, peerUrl } from './member-config.ts'
import { asRoot, rootOptions } from './provision.ts'

export interface NewMember {
  /** The directory of the store on this host, and `home` that on the member's host. */
  readonly directory: string
  readonly home: string
  readonly address: string
  /** The directory to create, which the operator copies to `home`. */
  readonly target: string
}

/** etcd refuses a change of its members until all have been connected for 5 s. */
const SETTLE_MS = 15_000

/**
 * Adds a learner, which does not vote: the store keeps its quorum if the member never starts. A repetition for a member that
 * has not started writes its files again. Returns the member's ID as etcdctl writes it.
 * @throws FlanneletteError `usage`, `store-unreadable`, `store-refused`, `host-command`
 */
export async function addMember({ directory, home, address, target }: NewMember): Promise<string> {
  const { port, clientSeed } = readStoreRecord(directory)
  const member = { directory: home, address, port }
  const url = peerUrl(member)
  createTarget(target)
  try {
    mkdirSync(storePaths(target).member, { mode: 0o700 })
    await certifyMember(directory, target, [address, '127.0.0.1', '::1', 'localhost'])
    writePrivateFile(storePaths(target).clientCertificate, clientIdentity(clientSeed).certPem)
    const root = rootOptions(directory)
    const members = await retrying(SETTLE_MS, undefined, () => asRoot(root, (etcd) => addLearner(etcd, url)))
    const added = members.find(({ peerURLs }) => peerURLs.includes(url))!
    const others = members.flatMap((other) => (other === added ? [] : `${other.name}=${other.peerURLs[0]}`))
    writePrivateFile(storePaths(target).config, memberConfig({ ...member, others }))
    return hexId(added)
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

/** Returns all members. A member has no name before its first start. */
async function addLearner({ cluster }: Etcd3, url: string): Promise<IMember[]> {
  const { members } = await cluster.memberList({})
  const known = members.find(({ peerURLs }) => peerURLs.includes(url))
  if (known?.name === '') return members
  if (known !== undefined) {
    throw usageError(
      `${url} is a member already`,
      `if its data are lost: ${shellCommand('etcdctl', 'member', 'remove', hexId(known))}`,
    )
  }
  const learner = members.find(({ isLearner }) => isLearner)
  if (learner === undefined) return (await cluster.memberAdd({ peerURLs: [url], isLearner: true })).members
  const message = `etcd allows one learner at a time, and ${learner.peerURLs[0]} is one`
  throw new FlanneletteError('usage', message, {
    remedy: `start it, then: ${shellCommand('etcdctl', 'member', 'promote', hexId(learner))}`,
  })
}

function hexId({ ID }: IMember): string {
  return BigInt(ID).toString(16)
}
