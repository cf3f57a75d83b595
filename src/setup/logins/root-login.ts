// The login of etcd's user `root`, which only the first host has.

import { FlanneletteError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sh, step } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { clientOptions, type NodeAccess, withEtcd } from '../etcd/client.ts'
import { clientIdentity } from '../etcd/client-identity.ts'
import { hasStore, httpsUrl, readStoreRecord, STORE_DIRECTORY, storePaths } from '../etcd/layout.ts'
import { STORE_USERS } from './accounts.ts'

export function rootOptions(directory: string): EtcdOptions {
  const { port, rootPassword } = readStoreRecord(directory)
  const endpoints = [httpsUrl('127.0.0.1', port)]
  return clientOptions({ endpoints, ...tlsTexts(directory), username: STORE_USERS.root, password: rootPassword })
}

/** As `withEtcd`, for commands that have no `--etcd-*` flags to which a remedy could point. */
export const asRoot: typeof withEtcd = (root, perform) =>
  withEtcd(root, perform).catch((cause: unknown) => {
    if (!(cause instanceof FlanneletteError) || !cause.code.startsWith('store-')) throw cause
    const remedy = cause.retryable
      ? step(
          'Check that more than half of the members are running.',
          sh`systemctl status flannelette-etcd`,
          'each member',
        )
      : 'Make sure that store.json and the data of etcd come from the same backup.'
    throw new FlanneletteError(cause.code, cause.message, { remedy, retryable: cause.retryable, cause: cause.cause })
  })

export function tlsTexts(directory: string): Pick<NodeAccess, 'caPem' | 'certPem' | 'keyPem'> {
  return { caPem: readCa(directory), ...clientIdentity(readStoreRecord(directory).clientSeed) }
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
