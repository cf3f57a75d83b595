// The login of etcd's user `root`, which only the first host has.
import { FlanneletteError } from '../../../base/errors.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { clientOptions, type NodeAccess, withEtcd } from '../etcd/client.ts'
import { clientIdentity } from '../etcd/client-identity.ts'
import { httpsUrl, readStoreRecord, storePaths } from '../etcd/layout.ts'
import { STORE_USERS } from './accounts.ts'

/** Returns the options of a client on the first host. */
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
      ? 'check that most members run: systemctl status flannelette-etcd'
      : 'store.json and the data of etcd must come from the same backup'
    throw new FlanneletteError(cause.code, cause.message, { remedy, retryable: cause.retryable, cause: cause.cause })
  })

export function tlsTexts(directory: string): Pick<NodeAccess, 'caPem' | 'certPem' | 'keyPem'> {
  return { caPem: readCa(directory), ...clientIdentity(readStoreRecord(directory).clientSeed) }
}

export function readCa(directory: string): string {
  return readOwnFile(storePaths(directory).ca, 'certificate')
}
