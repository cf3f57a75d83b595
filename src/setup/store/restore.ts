// Makes the directory of a store that of the first host, from a backup. A surviving member keeps its data, which are newer,
// and takes only the secrets. A host without data gets a store of one member from the snapshot.
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { makeDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { isInstalled, MissingProgramError, run } from '../../host/command.ts'
import { setupError } from '../record.ts'
import type { Report } from '../report.ts'
import { clientOptions, retrying, withEtcd } from './access.ts'
import { hasSharedLogin, STORE_USERS } from './accounts.ts'
import type { Backup } from './backup.ts'
import { clientIdentity } from './client-identity.ts'
import { readEtcdVersion, refuseOtherVersion } from './etcd-version.ts'
import {
  hasStore,
  httpsUrl,
  parseStoreRecord,
  readStoreRecord,
  storePaths,
  writePrivateFile,
  writeStoreRecord,
} from './layout.ts'
import { refuseLearner } from './learner.ts'
import { etcdArguments, memberConfig, peerUrl, readMemberConfig } from './member-config.ts'
import { publishMembers, readMembers } from './members.ts'
import { answeringId, answers, removeMember, warnOfTwoMembers } from './membership.ts'
import { ETCD_START_MS, startEtcd } from './prepare.ts'
import { replaceToken, rootOptions } from './provision.ts'
import { newPassword } from './token.ts'

export interface RestorePlan {
  readonly directory: string
  readonly backup: Backup
  /** The path of the program. */
  readonly etcd: string
  /** The service that runs the member of this host, if there is one. */
  readonly service: { isRunning(): Promise<boolean>; stop(): Promise<void> }
  /** The members that the host's node knows, which the backup may not. */
  readonly knownEndpoints: readonly string[]
  /** Asks the operator. */
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
  readonly signal?: AbortSignal | undefined
}

/** Milliseconds after which a member counts as without a quorum. An election takes one or two seconds. */
const QUORUM_MS = 15_000
const RESTORE_TOOL_MS = 300_000

/** Can be repeated. @throws FlanneletteError `setup-failed`, `interrupted`, `host-command`, `store-unreadable` */
export async function restoreStore(plan: RestorePlan): Promise<void> {
  const { directory, backup } = plan
  if (!existsSync(directory)) return restoreSnapshot(plan)
  const { data, memberCa, config } = storePaths(directory)
  if (![`${data}/member/wal`, memberCa, config].every((path) => existsSync(path))) {
    throw setupError(`${directory} exists without the data of a member`, 'move it away, then repeat this command')
  }
  if (readOwnFile(memberCa, 'certificate') !== backup.ca) {
    throw setupError(`${directory} belongs to another network than the backup`, 'give the backup of this network')
  }
  await takeFirstPlace(plan)
}

/** Returns the login of root at a member on this host, and the endpoints of other members. */
function accessIn({ backup, knownEndpoints }: RestorePlan): { root: EtcdOptions; others: string[] } {
  const { port, clientSeed, rootPassword } = parseStoreRecord(backup.record, 'the backup')
  const login = { username: STORE_USERS.root, password: rootPassword }
  const endpoints = [httpsUrl('127.0.0.1', port)]
  const root = clientOptions({ endpoints, caPem: backup.ca, ...clientIdentity(clientSeed), ...login })
  return { root, others: [...new Set([...knownEndpoints, ...backup.members])] }
}

/** A second store with the same CA would split the network. */
async function refuseWorkingStore(plan: RestorePlan): Promise<void> {
  const { root, others } = accessIn(plan)
  const answered = await Promise.all(others.map((url) => answers(root, [url])))
  const working = others.find((_, index) => answered[index])
  if (working === undefined) return
  const message = `the store still works at ${working}, and this host is not one of its working members`
  throw setupError(message, 'run this command on a member, or stop all members first')
}

async function restoreSnapshot(plan: RestorePlan): Promise<void> {
  const { directory, backup, etcd, report } = plan
  const tool = ['etcdutl', 'etcdctl'].find((program) => isInstalled(program))
  if (tool === undefined) throw new MissingProgramError('etcdctl', 'is missing', 'apt-get install etcd-client')
  refuseOtherVersion(await readEtcdVersion(etcd), [backup.etcdVersion])
  await refuseWorkingStore(plan)
  const record = parseStoreRecord(backup.record, 'the backup')
  const work = `${directory}.restoring`
  const paths = storePaths(work)
  rmSync(work, { recursive: true, force: true })
  makeDirectory(dirname(work))
  try {
    mkdirSync(paths.member, { recursive: true, mode: 0o700 })
    writePrivateFile(`${work}/snapshot`, Buffer.from(backup.snapshot, 'base64'))
    const cluster = {
      'data-dir': paths.data,
      name: record.address,
      'initial-cluster': `${record.address}=${peerUrl(record)}`,
      'initial-advertise-peer-urls': peerUrl(record),
      // Members of the previous cluster that come back are refused.
      'initial-cluster-token': newPassword(),
    }
    const flags = Object.entries(cluster).map(([name, value]) => `--${name}=${value}`)
    const argv = ['env', 'ETCDCTL_API=3', tool, 'snapshot', 'restore', `${work}/snapshot`, ...flags]
    await run(argv, { timeoutMs: RESTORE_TOOL_MS })
    rmSync(`${work}/snapshot`)
    writePrivateFile(paths.config, memberConfig({ directory, ...record }))
    writeSecrets(work, backup, record.address)
    chmodSync(work, 0o711)
    renameSync(work, directory)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
  report.changed(`restored the store in ${directory}, as it was at the backup`)
}

function writeSecrets(directory: string, { record, ca, caKey }: Backup, address: string): void {
  const paths = storePaths(directory)
  writePrivateFile(paths.caKey, caKey)
  writePrivateFile(paths.ca, ca)
  writePrivateFile(paths.memberCa, ca)
  writeStoreRecord(directory, { ...parseStoreRecord(record, 'the backup'), address })
}

async function takeFirstPlace(plan: RestorePlan): Promise<void> {
  const { directory, backup, etcd, service, report, signal } = plan
  const { root } = accessIn(plan)
  const paths = storePaths(directory)
  const awaitAnswer = (limitMs: number) => retrying(limitMs, signal, () => withEtcd(root, readMembers))
  // Without this member the others may lack their quorum.
  let server = (await service.isRunning()) ? null : startEtcd(etcdArguments(etcd, paths.config), paths.member)
  try {
    if (await awaitAnswer(QUORUM_MS).then(() => true, falseIfUnreachable)) {
      await removeLostFirstMember(plan, root)
    } else {
      await refuseWorkingStore(plan)
      await refuseLearner(directory)
      await ask(plan, 'The store has no quorum. This will remove all other members, which must never start again.')
      await server?.stop()
      await service.stop()
      // The setting is in a file of its own: in the member's file it would remove the members at each start.
      writePrivateFile(paths.aloneConfig, `${memberConfig(readMemberConfig(directory))}force-new-cluster: true\n`)
      server = startEtcd(etcdArguments(etcd, paths.aloneConfig), paths.member)
      await awaitAnswer(ETCD_START_MS).catch((error: unknown) => Promise.reject(server?.failure() ?? error))
      await withEtcd(root, publishMembers)
      report.changed('made this host the only member of the store')
    }
    if (!hasStore(directory)) {
      writeSecrets(directory, backup, readMemberConfig(directory).address)
      report.changed(`wrote the key of the CA and the password of root to ${directory}`)
    }
    await replaceStaleToken(directory, report)
    report.note('the store keeps its data, which are newer than those of the backup')
  } finally {
    await server?.stop()
    rmSync(paths.aloneConfig, { force: true })
  }
}

function falseIfUnreachable(error: unknown): false {
  if (error instanceof FlanneletteError && error.retryable) return false
  throw error
}

async function removeLostFirstMember(plan: RestorePlan, root: EtcdOptions): Promise<void> {
  const ownId = await withEtcd(root, answeringId)
  const lost = (await withEtcd(root, readMembers)).find(({ id, isFirst }) => isFirst && id !== ownId)
  if (lost === undefined) return
  if (await answers(root, [lost.url])) {
    const remedy = 'a network has one first host; to retire it, run there: flannelette leave --force --delete-store'
    throw setupError(`the first host still answers at ${lost.url}`, remedy)
  }
  await ask(plan, `This will remove the first host, ${lost.address}, from the store for good.`)
  const staying = await removeMember(root, lost.id)
  plan.report.changed(`removed the member ${lost.address}`)
  warnOfTwoMembers(staying, plan.report)
}

async function ask({ agrees }: RestorePlan, consequence: string): Promise<void> {
  if (!(await agrees(`${consequence} Go on?`))) throw new FlanneletteError('interrupted', 'nothing was changed')
}

/** The token in the backup may have been replaced since, and must not come back. */
async function replaceStaleToken(directory: string, report: Report): Promise<void> {
  const root = rootOptions(directory)
  if (!(await withEtcd(root, hasSharedLogin))) return
  const join = { ...root, username: STORE_USERS.join, password: readStoreRecord(directory).joinPassword }
  try {
    await withEtcd(join, async () => {})
  } catch (error) {
    if (!(error instanceof FlanneletteError) || error.code !== 'store-refused') throw error
    await replaceToken(directory)
    report.changed('replaced the token, which is newer than the backup; nodes that have joined continue')
  }
}
