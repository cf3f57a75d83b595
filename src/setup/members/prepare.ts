// Creates the files of the store, so that its etcd requires a login from its first start in service.

import { chmodSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { makeDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { retrying, type Waiter } from '../../base/poll.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { installStep } from '../../host/packages.ts'
import { RESTORE_BACKUP } from '../changes/common-steps.ts'
import { clientOptions, withEtcd } from '../etcd/client.ts'
import {
  hasStore,
  httpsUrl,
  readStoreRecord,
  type StoreRecord,
  storePaths,
  writePrivateFile,
  writeStoreRecord,
} from '../etcd/layout.ts'
import { etcdArguments, firstStartConfig, memberConfig } from '../etcd/member-config.ts'
import { startEtcd } from '../etcd/process.ts'
import { readEtcdVersion } from '../etcd/version.ts'
import { createAccounts } from '../logins/accounts.ts'
import { certifyMember, createCa, isCertifiable, LOOPBACK_NAMES } from '../logins/certificates.ts'
import { writeEtcdctlFiles } from '../logins/root-login.ts'
import { newPassword } from '../logins/token.ts'
import { installTrust, newTrust } from '../logins/trust.ts'

export interface StorePlan extends Waiter {
  readonly directory: string
  /** The path of the program. */
  readonly etcd: string
  /** Addresses and DNS names for the certificate. Other hosts are told the first. */
  readonly addresses: readonly string[]
  /** The port for clients. An existing store keeps its port. */
  readonly port: number
  /** True if a new store admits hosts only by invitation. */
  readonly isInviteOnly?: boolean
}

/** Milliseconds in which a new etcd must answer, also on an SD card. */
export const ETCD_START_MS = 60_000

/** Returns the path of etcd. @throws MissingProgramError */
export function findEtcd(): string {
  if (!isInstalled('etcd')) {
    const remedy = steps(
      installStep('Install what the store needs.', ['etcd-server']),
      'Or use an existing etcd with --etcd-endpoints.',
    )
    throw new MissingProgramError('etcd', 'is missing', remedy)
  }
  const paths = (process.env.PATH ?? '').split(':').map((directory) => resolve(`${directory}/etcd`))
  return paths.find((path) => existsSync(path))!
}

/**
 * Creates the store, or brings certificate and configuration of an existing one up to date with the addresses.
 * @throws FlanneletteError `host-command`, `store-unreadable`, `file-foreign`, `usage`, `interrupted`
 */
export async function prepareStore(plan: StorePlan): Promise<void> {
  const { directory, addresses } = plan
  const paths = storePaths(directory)
  const existing = hasStore(directory) ? readStoreRecord(directory) : null
  refuseIncomplete(directory, existing !== null)
  if (existing === null) await readEtcdVersion(plan.etcd)
  const record: StoreRecord = {
    ...(existing ?? { port: plan.port, rootPassword: newPassword() }),
    address: addresses[0]!,
  }
  makeDirectory(directory)
  chmodSync(directory, 0o711)
  mkdirSync(paths.member, { recursive: true, mode: 0o700 })
  if (existing === null) await createCa(directory)
  const ownNames = [...LOOPBACK_NAMES, hostname()].filter(isCertifiable)
  await certifyMember(directory, directory, [...addresses, ...ownNames])
  if (existing === null || !existsSync(paths.trustedClients)) {
    installTrust(directory, newTrust(record, plan.isInviteOnly === true))
  }
  writePrivateFile(paths.config, memberConfig({ directory, ...record }))
  writeEtcdctlFiles(directory, record)
  if (existing === null) await createData(plan, record)
  else writeStoreRecord(directory, record)
}

/** New data would cut off the nodes of the old, and a new CA the other members. */
function refuseIncomplete(directory: string, hasRecord: boolean): void {
  const { record } = storePaths(directory)
  // A member that finds no data creates the empty directory before it ends.
  const data = `${storePaths(directory).data}/member/wal`
  if (hasRecord === existsSync(data)) return
  const [present, absent] = hasRecord ? [record, data] : [data, record]
  const remedy = hasRecord
    ? `Restore ${directory} from a backup, or move it away to create a new network.`
    : steps(
        step('If this host is an additional member of a store, use join instead.', sh`flannelette join`),
        step('To make such a member the first host, restore a backup.', RESTORE_BACKUP),
        `Otherwise restore ${directory} from a backup, or move it away.`,
      )
  const message = `the store's files on this host are incomplete: ${present} exists without ${absent}`
  throw new FlanneletteError('store-unreadable', message, { remedy })
}

/** Runs etcd once to create the accounts. The data get their final name only with authentication on. */
async function createData(plan: StorePlan, record: StoreRecord): Promise<void> {
  const { directory, etcd } = plan
  const paths = storePaths(directory)
  const work = `${paths.member}/first-start`
  const read = (path: string): string => readOwnFile(path, 'certificate')
  const identity = { caPem: read(paths.ca), certPem: read(paths.memberChain), keyPem: read(paths.memberKey) }
  const options = clientOptions({ endpoints: [httpsUrl('127.0.0.1', record.port)], ...identity })
  rmSync(work, { recursive: true, force: true })
  writePrivateFile(`${work}/etcd.yaml`, firstStartConfig({ directory, ...record }, `${work}/data`, newPassword()))
  const server = startEtcd(etcdArguments(etcd, `${work}/etcd.yaml`))
  try {
    await retrying(plan, ETCD_START_MS, () =>
      server.call(() => withEtcd(options, ({ kv }) => kv.range({ key: Buffer.from('/') }))),
    )
    await withEtcd(options, (client) => createAccounts(client, record.rootPassword))
    await server.stop()
    writeStoreRecord(directory, record)
    renameSync(`${work}/data`, paths.data)
  } finally {
    await server.stop()
    rmSync(work, { recursive: true, force: true })
  }
}
