// Makes a store of one member from the snapshot in a backup. It is built in a temporary directory, and no other host can
// reach it until its tokens have ended, and it has the removals and the encryption that this host knows of.
import { appendFileSync, chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { makeDirectory } from '../../../base/directories.ts'
import { orNull } from '../../../base/or-null.ts'
import { fileProblem, readOwnBytes } from '../../../base/own-file.ts'
import { retrying } from '../../../base/poll.ts'
import { namedFew } from '../../../base/text.ts'
import { isInstalled, MissingProgramError, run } from '../../../host/command.ts'
import { installStep } from '../../../host/packages.ts'
import { hostIn, KnownMembers } from '../../../model/state/store-members.ts'
import type { Trust } from '../../../model/state/store-trust.ts'
import { setupError } from '../../changes/record.ts'
import {
  parseStoreRecord,
  readStoreRecord,
  type StoreRecord,
  storePaths,
  writePrivateFile,
  writeStoreRecord,
} from '../../etcd/layout.ts'
import { etcdArguments, firstStartConfig, memberConfig, peerUrl } from '../../etcd/member-config.ts'
import { EtcdEndedError, startEtcd } from '../../etcd/process.ts'
import { isAtLeast, minorsAhead, readEtcdVersion, refuseOtherVersion } from '../../etcd/version.ts'
import { writeEtcdctlFiles } from '../../logins/root-login.ts'
import { newPassword } from '../../logins/token.ts'
import { installTrust, readAppliedTrust } from '../../logins/trust.ts'
import { NodeAddressScanner } from '../../members/find-members.ts'
import { ETCD_START_MS, prepareStore } from '../../members/prepare.ts'
import { readBackup } from './backup-file.ts'
import type { Backup } from './backup-format.ts'
import { restoreEffects } from './restore-effects.ts'
import { type LaterKnowledge, protectRestoredStore } from './restore-logins.ts'
import { askToRestore, type RestorePlan, refuseWorkingStore, type UnpackedBackup } from './restore-plan.ts'

const RESTORE_TOOL_MS = 300_000

/** A firewall or a new address hides such members from a host that is not a node. */
const UNKNOWN_MEMBERS =
  'If you have added members since the backup, restore it on one of those members instead. Restoring here would start a second store, which doctor reports on those members.'

/** Reads a backup once, as a pipe requires, and keeps its snapshot beside the store's directory while `use` runs. */
export async function withBackup(
  { file, directory, signal }: { readonly file: string } & Pick<RestorePlan, 'directory' | 'signal'>,
  use: (unpacked: UnpackedBackup) => Promise<void>,
): Promise<void> {
  const work = `${directory}.restoring`
  const scanner = new NodeAddressScanner()
  const onSnapshot = (bytes: Buffer): void => {
    scanner.scan(bytes)
    try {
      appendFileSync(`${work}/snapshot`, bytes)
    } catch (cause) {
      throw setupError(`cannot unpack the backup in ${work}: ${fileProblem(cause)}`, 'Free some space on that disk.')
    }
  }
  rmSync(work, { recursive: true, force: true })
  makeDirectory(dirname(work))
  mkdirSync(work, { mode: 0o700 })
  try {
    const backup = await readBackup(file, { onSnapshot, signal })
    await use({ backup, work, nodeAddresses: [...scanner.addresses] })
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

/** Data that the store's directory has are set aside. */
export async function restoreSnapshot(plan: RestorePlan): Promise<void> {
  const { directory, backup, etcd, report } = plan
  const etcdVersion = await readEtcdVersion(etcd)
  refuseOtherVersion(etcdVersion, [backup.etcdVersion])
  const tool = await findRestoreTool(etcdVersion)
  const survivors = await refuseWorkingStore(plan)

  // The shared certificate of an old backup is never trusted again.
  const { shared: _, ...ofBackup } = parseStoreRecord(backup.record, 'the backup')
  const ofHost = orNull(() => readStoreRecord(directory))
  const record = { ...ofBackup, address: ofHost?.address ?? ofBackup.address }
  const ofNode = plan.stateDirectory === null ? null : new KnownMembers(plan.stateDirectory).read().trust
  const trusts = [readAppliedTrust(directory), ofNode].filter((trust) => trust !== null)
  const { warnings, keptConfig, goneHosts } = restoreEffects(backup, plan.stateDirectory, trusts.length > 0)
  for (const warning of warnings) report.warn(warning)
  if (survivors.length > 0)
    report.warn(
      `the member at ${namedFew(survivors.map(hostIn))} has newer data. To keep that data, restore on that host instead.`,
    )
  else if (backup.members.length > 1)
    report.warn('A member that has survived has newer data. To keep that data, restore on its host instead.')
  else if (plan.stateDirectory === null) report.warn(UNKNOWN_MEMBERS)
  await askToRestore(plan, 'This will take the store back to the backup.', 'optional')

  const built = `${plan.work}/store`
  await createData(tool.program, `${plan.work}/snapshot`, built, record)
  writeSecrets(built, backup, record)
  if (existsSync(directory)) await plan.service.stop()
  const knowledge = { trusts, goneHosts, config: keptConfig, isTokenDisabled: ofHost?.shared?.isTokenDisabled === true }
  // This start also shows whether etcd opens what another version has written.
  const { trust, removed } = await keepProtection(plan, built, record, knowledge).catch((error: unknown) => {
    if (tool.matchesEtcd || !(error instanceof EtcdEndedError)) throw error
    throw setupError(
      `etcd ${etcdVersion} cannot open what ${tool.program} has restored: ${error.message}`,
      INSTALL_RESTORE_TOOL,
    )
  })
  install(plan, built, record, trust)
  report.changed(`restored the store in ${directory}, as it was at the backup`)
  if (removed.length > 0)
    report.changed(`removed the hosts again that have gone since the backup: ${namedFew(removed)}`)
  if (trust.isInviteOnly) report.note('the network still admits hosts only by invitation')
}

export function writeSecrets(directory: string, { ca, caKey }: Backup, record: StoreRecord): void {
  const paths = storePaths(directory)
  writePrivateFile(paths.caKey, caKey)
  writePrivateFile(paths.ca, ca)
  writePrivateFile(paths.memberCa, ca)
  writeStoreRecord(directory, record)
}

async function createData(tool: string, snapshot: string, built: string, record: StoreRecord): Promise<void> {
  const paths = storePaths(built)
  mkdirSync(paths.member, { recursive: true, mode: 0o700 })
  const cluster = {
    'data-dir': paths.data,
    name: record.address,
    'initial-cluster': `${record.address}=${peerUrl(record)}`,
    'initial-advertise-peer-urls': peerUrl(record),
    // Members of the previous cluster that come back are refused, and nodes recognise the restore by the new cluster ID.
    'initial-cluster-token': newPassword(),
  }
  const flags = Object.entries(cluster).map(([name, value]) => `--${name}=${value}`)
  await run(['env', 'ETCDCTL_API=3', tool, 'snapshot', 'restore', snapshot, ...flags], { timeoutMs: RESTORE_TOOL_MS })
}

/** Runs the new store on loopback, and gives it what this host knows. */
async function keepProtection(plan: RestorePlan, built: string, record: StoreRecord, knowledge: LaterKnowledge) {
  const { etcd, clock, signal } = plan
  const paths = storePaths(built)
  await prepareStore({ directory: built, etcd, addresses: [record.address], port: record.port, clock, signal })
  // A store of 0.11.0 or older gets its trust from its users, and not from this file.
  rmSync(paths.appliedTrust)
  writePrivateFile(paths.config, firstStartConfig({ directory: built, ...record }, paths.data, newPassword()))
  const server = startEtcd(etcdArguments(etcd, paths.config))
  try {
    return await retrying(plan, ETCD_START_MS, () => server.call(() => protectRestoredStore(built, knowledge)))
  } finally {
    await server.stop()
  }
}

/** An existing directory stays in place, because the sandbox of a running keeper has mounted it. */
function install({ directory, backup, report }: RestorePlan, built: string, record: StoreRecord, trust: Trust) {
  const config = memberConfig({ directory, ...record })
  installTrust(built, trust)
  if (!existsSync(directory)) {
    writePrivateFile(storePaths(built).config, config)
    writeStoreRecord(built, record)
    writeEtcdctlFiles(built, record)
    chmodSync(built, 0o711)
    renameSync(built, directory)
    return
  }
  const paths = storePaths(directory)
  if (existsSync(paths.data)) {
    // These data still hold the secrets of the store. flannelette does not read them again.
    const aside = mkdtempSync(`${directory}/damaged-`)
    renameSync(paths.data, `${aside}/data`)
    report.changed(`set the damaged data aside in ${aside}`)
  }
  mkdirSync(paths.member, { recursive: true, mode: 0o700 })
  for (const name of ['trustedClients', 'appliedTrust'] as const) {
    writePrivateFile(paths[name], readOwnBytes(storePaths(built)[name], 'certificate'))
  }
  writePrivateFile(paths.config, config)
  writeSecrets(directory, backup, record)
  // The data come last, so that a command that is killed can be repeated.
  renameSync(storePaths(built).data, paths.data)
}

interface RestoreTool {
  readonly program: string
  /** False if it has another minor version than etcd, which may then not open the data. */
  readonly matchesEtcd: boolean
}

const INSTALL_RESTORE_TOOL = 'Put etcdutl from the same etcd release into PATH. Before etcd 3.5, use etcdctl.'

/** @throws FlanneletteError `host-command` without a tool, `setup-failed` if none fits this version of etcd */
export async function findRestoreTool(etcdVersion: string): Promise<RestoreTool> {
  const programs = ['etcdutl', 'etcdctl'].filter((program) => isInstalled(program))
  const needsEtcdutl = isAtLeast(etcdVersion, '3.6')
  if (programs.length === 0 && !needsEtcdutl)
    throw new MissingProgramError('etcdctl', 'is missing', installStep('Install etcdctl.', ['etcd-client']))
  const tools: RestoreTool[] = []
  for (const program of programs) {
    const output = await run(['env', 'ETCDCTL_API=3', program, 'version'])
    const version = /version: (\d+\.\d+)/.exec(output)?.[1] ?? '0.0'
    // etcd 3.6 crashes on the data that 3.4 writes, and its own etcdctl cannot restore.
    if (needsEtcdutl && !isAtLeast(version, '3.5')) continue
    if (program === 'etcdctl' && isAtLeast(version, '3.6')) continue
    tools.push({ program, matchesEtcd: minorsAhead(version, etcdVersion) === 0 })
  }
  const tool = tools.find(({ matchesEtcd }) => matchesEtcd) ?? tools[0]
  if (tool !== undefined) return tool
  throw setupError(
    `this host has no etcdutl that can restore a backup for its etcd ${etcdVersion}`,
    INSTALL_RESTORE_TOOL,
  )
}
