// The login of etcd's user `root`, which only the first host has.

import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sh, step } from '../../base/remedy.ts'
import { shellWord } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { clientOptions, withCalls, withEtcd } from '../etcd/client.ts'
import { type ClientIdentity, sharedIdentity } from '../etcd/client-identity.ts'
import {
  hasStore,
  httpsUrl,
  readStoreRecord,
  STORE_DIRECTORY,
  type StoreRecord,
  storePaths,
  writePrivateFile,
} from '../etcd/layout.ts'
import { readLocalUrl, readMemberConfig } from '../etcd/member-config.ts'
import { ROOT_USER } from './accounts.ts'
import { rootIdentity } from './authorities.ts'

const LOCK_WAIT_MS = 30_000

export function rootOptions(directory: string): EtcdOptions {
  const record = readStoreRecord(directory)
  return atOwnMember(directory, rootOptionsOf(record, readCa(directory), rootIdentityFor(record, directory)))
}

/** Returns a login for the member in `directory` alone. It goes past the gate, so it also works while the keeper does not run. */
export function atOwnMember(directory: string, login: EtcdOptions): EtcdOptions {
  const { memberCa, memberChain, memberKey } = storePaths(directory)
  const read = (path: string): string => readOwnFile(path, 'certificate')
  // A store that has just been restored lacks some of these files, and does not run.
  const own = orNull(() => {
    const endpoint = httpsUrl('127.0.0.1', readMemberConfig(directory).port)
    const url = readLocalUrl(directory)
    if (url === null) return { endpoints: [endpoint] }
    const pem = { ca: read(memberCa), cert: read(memberChain), key: read(memberKey) }
    return { endpoints: [endpoint], shortcut: { endpoint, url, pem } }
  })
  return { ...login, ...own }
}

export function rootOptionsOf({ port, rootPassword }: StoreRecord, caPem: string, identity: ClientIdentity) {
  const endpoints = [httpsUrl('127.0.0.1', port)]
  return clientOptions({ endpoints, caPem, ...identity, username: ROOT_USER, password: rootPassword })
}

/** Returns the shared certificate as long as the member in `directory` trusts it: other members may trust nothing else. */
export function rootIdentityFor(record: StoreRecord, directory: string): ClientIdentity {
  return trustsSharedCertificate(record, directory) ? sharedIdentity(record.shared!.clientSeed) : rootIdentity(record)
}

export function trustsSharedCertificate({ shared }: StoreRecord, directory: string): boolean {
  if (shared === undefined) return false
  // Without that file only the record tells.
  const trusted = orNull(() => readOwnFile(storePaths(directory).trustedClients, 'certificate'))
  return trusted?.includes(sharedIdentity(shared.clientSeed).certPem) ?? true
}

/** Writes the files with which the operator runs etcdctl as root. */
export function writeEtcdctlFiles(directory: string, record: StoreRecord): void {
  const { ca, rootCertificate, rootKey, etcdctlVariables } = storePaths(directory)
  const { certPem, keyPem } = rootIdentityFor(record, directory)
  const variables = {
    ETCDCTL_API: '3',
    ETCDCTL_ENDPOINTS: httpsUrl('127.0.0.1', record.port),
    ETCDCTL_CACERT: ca,
    ETCDCTL_CERT: rootCertificate,
    ETCDCTL_KEY: rootKey,
    ETCDCTL_USER: `${ROOT_USER}:${record.rootPassword}`,
  }
  const lines = Object.entries(variables).map(([name, value]) => `export ${name}=${shellWord(value)}\n`)
  writePrivateFile(rootCertificate, certPem)
  writePrivateFile(rootKey, keyPem)
  writePrivateFile(etcdctlVariables, lines.join(''))
}

/** Runs `work` as the only process that changes users of the store. @throws FlanneletteError `device-busy` */
export async function withAccountsLock<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const release = await holdFileLock(`${directory}/token.lock`, LOCK_WAIT_MS)
  if (release === null) {
    const remedy = 'Wait until it has finished, then repeat this command.'
    throw new FlanneletteError('device-busy', 'another command is changing a token or a login', { remedy })
  }
  try {
    return await work()
  } finally {
    release()
  }
}

/** As `withEtcd`, for commands that have no `--etcd-*` flags to which a remedy could point. */
export const asRoot: typeof withEtcd = (root, perform) => withEtcd(root, perform).catch(withRemedyForRoot)

/** As `withCalls`, for the same commands. */
export const asRootCalls: typeof withCalls = (root, perform) => withCalls(root, perform).catch(withRemedyForRoot)

function withRemedyForRoot(cause: unknown): never {
  if (!(cause instanceof FlanneletteError) || !cause.code.startsWith('store-') || cause.cause === undefined) throw cause
  const remedy = cause.retryable
    ? step(
        'Check that the store is running. With several members, more than half of them must run.',
        sh`systemctl status flannelette-etcd`,
        'each member',
      )
    : 'Make sure that store.json and the data of etcd come from the same backup.'
  throw new FlanneletteError(cause.code, cause.message, { remedy, retryable: cause.retryable, cause: cause.cause })
}

export function readCa(directory: string): string {
  return readOwnFile(storePaths(directory).ca, 'certificate')
}

interface StoreAccess {
  /** With the endpoints of all members that the node knows. */
  readonly etcd: EtcdOptions
  /** True if the login is etcd's user `root`. */
  readonly isRoot: boolean
}

/** Returns the login of root on the first host, else that of the node. @throws FlanneletteError `store-unreadable` */
export function storeAccess(options: RunOptions, directory = STORE_DIRECTORY): StoreAccess {
  // A host that has left keeps its store, and may have joined another network since.
  const isRoot = readSetupRole(options.stateDirectory) === 'first' && hasStore(directory)
  const etcd: EtcdOptions = isRoot ? { ...rootOptions(directory), setupRole: 'first' } : options.etcd
  return { etcd: { ...etcd, endpoints: new KnownMembers(options.stateDirectory).endpoints(etcd.endpoints) }, isRoot }
}
