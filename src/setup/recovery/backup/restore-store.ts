// Makes the directory of a store that of the first host, from a backup. A surviving member keeps its data, which are newer,
// and takes only the secrets. A host without data, or with damaged data, gets a store of one member from the snapshot.

import { once } from 'node:events'
import { chownSync, constants, copyFileSync, existsSync, lstatSync, renameSync, rmSync } from 'node:fs'
import { get } from 'node:https'
import { json } from 'node:stream/consumers'
import { FlanneletteError } from '../../../base/errors.ts'
import { isJsonObject, parseJsonObject } from '../../../base/json-object.ts'
import { orNull } from '../../../base/or-null.ts'
import { fileProblem, readOwnFile } from '../../../base/own-file.ts'
import { retrying } from '../../../base/poll.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { tlsTrust } from '../../../daemon/store/tls-trust.ts'
import { setupError } from '../../changes/record.ts'
import type { Report } from '../../changes/report.ts'
import { withEtcd } from '../../etcd/client.ts'
import { parseStoreRecord, readStoreRecord, storePaths } from '../../etcd/layout.ts'
import { etcdArguments, peerUrl, readMemberConfig } from '../../etcd/member-config.ts'
import { publishMembers, readMembers } from '../../etcd/member-keys.ts'
import { EtcdEndedError, type EtcdProcess, startEtcd } from '../../etcd/process.ts'
import { removeMember, respondingId, responds, warnOfTwoMembers } from '../../members/membership.ts'
import { writeAloneConfig } from '../../members/only-member.ts'
import { ETCD_START_MS } from '../../members/prepare.ts'
import { backupAge } from './restore-effects.ts'
import { askToRestore, type RestorePlan, refuseWorkingStore, rootLoginIn } from './restore-plan.ts'
import { restoreSnapshot, writeSecrets } from './restore-snapshot.ts'

/** Milliseconds after which a member counts as without a quorum. An election takes one or two seconds. */
const QUORUM_MS = 15_000

/** Can be repeated. @throws FlanneletteError `setup-failed`, `interrupted`, `host-command`, `store-unreadable` */
export async function restoreStore(plan: RestorePlan): Promise<void> {
  const { directory, backup, report } = plan
  report.note(backupAge(backup, plan.clock.wallMs()))
  if (!existsSync(directory)) return restoreSnapshot(plan)
  const { data, memberCa, ca, config } = storePaths(directory)
  const caFile = [memberCa, ca].find((path) => existsSync(path))
  const hasData = existsSync(`${data}/member/wal`)
  if (caFile === undefined || (hasData && !existsSync(config))) {
    throw setupError(
      `${directory} exists without the files of a member`,
      'Move that folder away, then repeat this command.',
    )
  }
  if (readOwnFile(caFile, 'certificate') !== backup.ca) {
    const move = sh`mv ${directory} ${`${directory}.old`}`
    const remedy = steps(
      'Give a backup of this network.',
      step('Or set the current store aside, and then repeat this command.', move),
    )
    throw setupError(`${directory} and the backup belong to different networks`, remedy)
  }
  if (!hasData) return restoreSnapshot(plan)
  const copy = new DatabaseCopy(directory, report)
  try {
    await takeFirstPlace(plan, copy)
  } catch (error) {
    if (!(error instanceof EtcdEndedError)) throw error
    if (!error.isDamage) {
      throw new FlanneletteError(error.code, error.message, {
        remedy: 'The data of etcd is kept. Fix the cause, then repeat this command.',
      })
    }
    copy.putBack()
    report.warn(`the data in ${data} are damaged (${error.message})`)
    await restoreSnapshot(plan)
  } finally {
    copy.discard()
  }
}

async function takeFirstPlace(plan: RestorePlan, copy: DatabaseCopy): Promise<void> {
  const { directory, backup, etcd, service, report } = plan
  const root = rootLoginIn(backup, directory)
  const paths = storePaths(directory)
  const start = (config: string): EtcdProcess => {
    copy.take()
    return startEtcd(etcdArguments(etcd, config), paths.member)
  }
  // Without this member the others may lack their quorum.
  let server = (await service.isRunning()) ? null : start(paths.config)
  const read = () => withEtcd(root, readMembers)
  const awaitResponse = (limitMs: number) => retrying(plan, limitMs, () => server?.call(read) ?? read())
  const awaitQuorum = () => awaitResponse(QUORUM_MS).then(() => true, falseIfUnreachable)
  try {
    let hasQuorum = await awaitQuorum()
    if (!hasQuorum) await refuseWorkingStore(plan)
    if (!hasQuorum && server === null && !(await answersPeers(directory))) {
      // systemd starts an etcd that crashes again and again. As a child of this command it shows the cause.
      await service.stop()
      report.changed('stopped etcd, which does not answer')
      server = start(paths.config)
      hasQuorum = await awaitQuorum()
    }
    if (hasQuorum) {
      await removeLostFirstMember(plan, root)
    } else {
      await refuseLearner(directory)
      report.warn(
        'changes that this member has missed are lost, so a host or a token that the others have removed may come back',
      )
      const consequence = 'The store has no quorum. This will remove all other members, which must never start again.'
      await askToRestore(plan, consequence, 'required')
      await server?.stop()
      await service.stop()
      server = start(writeAloneConfig(directory))
      await awaitResponse(ETCD_START_MS)
      await withEtcd(root, publishMembers)
      report.changed('made this host the only member of the store')
    }
    restoreSecrets(plan)
    report.note('the store keeps its data, which is newer than the backup')
  } finally {
    await server?.stop()
    rmSync(paths.aloneConfig, { force: true })
  }
}

/** Writes the secrets that the host lacks, or that are damaged. A sound record stays, because it may be newer. */
function restoreSecrets({ directory, backup, report }: RestorePlan): void {
  const paths = storePaths(directory)
  const read = (path: string): string => orNull(() => readOwnFile(path)) ?? ''
  const hasRecord = parseJsonObject(read(paths.record)) !== null
  if (hasRecord && read(paths.caKey) === backup.caKey && read(paths.ca) === backup.ca) return
  const record = hasRecord ? readStoreRecord(directory) : parseStoreRecord(backup.record, 'the backup')
  writeSecrets(directory, backup, { ...record, address: readMemberConfig(directory).address })
  report.changed(`wrote the key of the CA and the password of root to ${directory}`)
}

function falseIfUnreachable(error: unknown): false {
  if (error instanceof FlanneletteError && error.retryable) return false
  throw error
}

async function removeLostFirstMember(plan: RestorePlan, root: EtcdOptions): Promise<void> {
  const ownId = await withEtcd(root, respondingId)
  const lost = (await withEtcd(root, readMembers)).find(({ id, isFirst }) => isFirst && id !== ownId)
  if (lost === undefined) return
  if (await responds(root, [lost.url])) {
    const remedy = step(
      'A network has only one first host. To replace it, retire it first.',
      sh`flannelette leave --force --delete-store`,
      lost.address,
    )
    throw setupError(`the first host still answers at ${lost.url}`, remedy)
  }
  await askToRestore(plan, `This will remove the first host, ${lost.address}, from the store for good.`, 'required')
  const staying = await removeMember(root, lost.id, plan.clock)
  plan.report.changed(`removed the member ${lost.address}`)
  warnOfTwoMembers(staying, plan.report)
}

/**
 * A restore starts etcd to learn whether its data are damaged, and etcd may write to a damaged database before it crashes. So
 * the restore copies the file first, and the operator keeps it as it was, for a repair with other tools.
 */
class DatabaseCopy {
  readonly #database: string
  readonly #copy: string
  readonly #report: Report
  #isTaken = false

  constructor(directory: string, report: Report) {
    this.#database = `${storePaths(directory).data}/member/snap/db`
    this.#copy = `${directory}/db.copy`
    this.#report = report
  }

  /** Call it while etcd is stopped. A full or failing disk costs only the copy, because the restore may still succeed. */
  take(): void {
    this.discard()
    try {
      const stats = lstatSync(this.#database, { throwIfNoEntry: false })
      if (!stats?.isFile()) return
      copyFileSync(this.#database, this.#copy, constants.COPYFILE_FICLONE)
      chownSync(this.#copy, stats.uid, stats.gid)
      this.#isTaken = true
    } catch (cause) {
      this.discard()
      this.#report.warn(`cannot copy ${this.#database} before etcd opens it: ${fileProblem(cause)}`)
    }
  }

  /** Call it after etcd has ended. */
  putBack(): void {
    if (this.#isTaken) renameSync(this.#copy, this.#database)
    this.#isTaken = false
  }

  discard(): void {
    rmSync(this.#copy, { force: true })
    this.#isTaken = false
  }
}

const LOOPBACK = '127.0.0.1'
const RESPONSE_MS = 10_000

/** A learner that is made the only member leaves a store without a voter. Its etcd must run. @throws FlanneletteError `setup-failed` */
async function refuseLearner(directory: string): Promise<void> {
  const member = readMemberConfig(directory)
  // An etcd that does not even answer here cannot be evaluated, and its start as the only member says what is wrong.
  const listed = await listMembers(directory, member.port).catch(() => null)
  const own = (Array.isArray(listed) ? listed : [])
    .filter(isJsonObject)
    .find(({ peerURLs }) => Array.isArray(peerURLs) && peerURLs.includes(peerUrl(member)))
  if (own?.isLearner !== true) return
  throw setupError(
    'the member of this host does not vote, so it cannot continue the store alone',
    steps(
      'Run this command on a voting member instead.',
      step(
        'If no voting member is left, remove the member of this host, and then repeat this command.',
        sh`flannelette leave --member-only --force`,
      ),
    ),
  )
}

/** Resolves with whether the etcd of this host has started, with or without a quorum. */
function answersPeers(directory: string): Promise<boolean> {
  return listMembers(directory, readMemberConfig(directory).port).then(
    () => true,
    () => false,
  )
}

/** Without a quorum etcd answers no client, but its port for peers lists the members. */
async function listMembers(directory: string, port: number): Promise<unknown> {
  const { memberCa, memberChain, memberKey } = storePaths(directory)
  const request = get(`${peerUrl({ address: LOOPBACK, port })}/members`, {
    ...tlsTrust(LOOPBACK, readOwnFile(memberCa, 'certificate')),
    cert: readOwnFile(memberChain, 'certificate'),
    key: readOwnFile(memberKey, 'certificate'),
    agent: false,
    signal: AbortSignal.timeout(RESPONSE_MS),
  })
  const [response] = await once(request, 'response')
  return json(response)
}
