// Adds a member to the store of `init`, and writes the files with which another host runs it.

import { existsSync, lstatSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import type { Etcd3, IMember } from 'etcd3'
import type { Clock } from '../../base/clock.ts'
import { usageError } from '../../base/errors.ts'
import { fileProblem, kindAt } from '../../base/own-file.ts'
import { retrying } from '../../base/poll.ts'
import { type Command, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { readRegister, upgradeStore, withRootConnection } from '../admission/register.ts'
import { readStoreRecord, STORE_DIRECTORY, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { clientUrlFor, memberConfig, peerUrl, readMemberConfig } from '../etcd/member-config.ts'
import { deleteMemberUser, hexId, publishMembers } from '../etcd/member-keys.ts'
import { certifyMember, LOOPBACK_NAMES } from '../logins/certificates.ts'
import { createMemberUser, keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { asRoot, rootOptions } from '../logins/root-login.ts'
import { installTrust } from '../logins/trust.ts'
import { readSnapshot, withLeaseStore } from '../node-list.ts'
import { actAsFirstMember, readCertificateAt } from './first-member.ts'
import { SETTLE_MS } from './membership.ts'

const PROMOTE = sh`flannelette join --member ${placeholder('FOLDER')}`

export interface NewMember {
  /** The directory of the store on this host, and `home` that on the member's host. */
  readonly directory: string
  readonly home: string
  readonly address: string
  /** The directory to create, which the operator copies to `home`. */
  readonly target: string
}

/**
 * Adds a learner, which does not vote: the store keeps its quorum if the member never starts. A repetition completes the
 * folder; with another folder it ends the login of the previous one.
 * Returns the member's ID as etcdctl writes it.
 * @throws FlanneletteError `usage`, `store-unreadable`, `store-refused`, `host-command`
 */
export async function addMember({ directory, home, address, target }: NewMember, clock: Clock): Promise<string> {
  const { port } = readStoreRecord(directory)
  const member = { directory: home, address, port }
  const url = peerUrl(member)
  const isRepeated = isEarlierTarget(target, address)
  if (!isRepeated) createTarget(target)
  try {
    if (!isRepeated) mkdirSync(storePaths(target).member, { mode: 0o700 })
    await certifyMember(directory, target, [address, ...LOOPBACK_NAMES])
    await retrying({ clock }, SETTLE_MS, () => upgradeStore(directory))
    installTrust(target, (await withRootConnection(directory, readRegister)).trust)
    const root = rootOptions(directory)
    const add = async (etcd: Etcd3) => {
      await actAsFirstMember(etcd, directory)
      const listed = await addLearner(etcd, url, directory, clock)
      await admit(etcd, directory, hexId(listed.find(({ peerURLs }) => peerURLs.includes(url))!.ID), target)
      return listed
    }
    const members = await retrying({ clock }, SETTLE_MS, () => asRoot(root, add))
    const added = members.find(({ peerURLs }) => peerURLs.includes(url))!
    const others = members.flatMap((other) => (other === added ? [] : `${other.name}=${other.peerURLs[0]}`))
    writePrivateFile(storePaths(target).config, memberConfig({ ...member, others }))
    return hexId(added.ID)
  } catch (error) {
    if (!isRepeated) rmSync(target, { recursive: true, force: true })
    throw error
  }
}

/** Returns whether this command has written the folder, or has begun to. No other user can have put it there to get the key. */
function isEarlierTarget(target: string, address: string): boolean {
  const { member, config, data } = storePaths(target)
  const isOwnDirectory = (path: string) => kindAt(path) === 'directory' && lstatSync(path).uid === process.geteuid?.()
  if (![target, member].every(isOwnDirectory) || readdirSync(target).length > 1 || existsSync(data)) return false
  if (existsSync(config)) return readMemberConfig(target).address === address
  const written = Object.values(storePaths(target))
  return readdirSync(member).every((name) => written.includes(`${member}/${name}`) || name.endsWith('.tmp'))
}

function createTarget(target: string): void {
  try {
    mkdirSync(target, { mode: 0o711 })
  } catch (error) {
    throw usageError(fileProblem(error), 'Give a path that does not exist yet.')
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
async function addLearner({ cluster }: Etcd3, url: string, directory: string, clock: Clock): Promise<IMember[]> {
  const { members } = await cluster.memberList({})
  const known = members.find(({ peerURLs }) => peerURLs.includes(url))
  if (known?.name === '') return members
  if (known?.isLearner === false && !(await hasLostMember(url, directory, clock))) {
    throw usageError(
      `${url} is already a member`,
      steps(
        'If its host has a new disk, join that host with --same-host first.',
        step('If its host is gone, remove the member.', removal(known)),
      ),
    )
  }
  const learner = members.find(({ isLearner }) => isLearner)
  if (learner !== undefined && learner !== known) {
    const message = `etcd allows only one learner (a member that does not vote yet), and ${learner.peerURLs[0]} is a learner`
    throw usageError(
      message,
      steps(step('Finish adding that member.', PROMOTE, 'its host'), step('Or remove that member.', removal(learner))),
    )
  }
  if (known !== undefined) {
    if ((await readCertificateAt(clientUrlFor(url), directory)) !== null) {
      throw usageError(
        `${url} is already a member, but does not vote yet`,
        step('Finish adding that member.', PROMOTE, hostIn(url)),
      )
    }
    // A member that has started cannot start again without its data, which a failed `join` or a new disk has cost it.
    await cluster.memberRemove({ ID: known.ID })
  }
  return (await cluster.memberAdd({ peerURLs: [url], isLearner: true })).members
}

/** Resolves with whether a node runs at the address of a member, and no etcd does. A host that is just off keeps its member. */
async function hasLostMember(url: string, directory: string, clock: Clock): Promise<boolean> {
  if ((await readCertificateAt(clientUrlFor(url), directory)) !== null) return false
  return withLeaseStore(rootOptions(directory), clock, async (store) => {
    const { leases } = await readSnapshot(store)
    const atAddress = leases.filter(({ attributes }) => identityInWords(attributes) === hostIn(url))
    const [latest] = atAddress.toSorted((a, b) => b.revision - a.revision)
    return latest !== undefined && (await store.askHolder?.(latest, new AbortController().signal)) === 'running'
  })
}

function removal({ ID, isLearner, peerURLs: [url = ''] }: IMember): Command {
  if (!isLearner) return sh`flannelette remove-node ${hostIn(url)}`
  // `remove-node` would also remove the node of a learner's host.
  const variables = storePaths(STORE_DIRECTORY).etcdctlVariables
  return sh`. ${variables} && etcdctl member remove ${hexId(ID)}`
}
