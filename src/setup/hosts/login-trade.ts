// Trades the login and the certificate that the hosts of a store of 0.11.0 share for those of this host. The shared ones work
// until the last host has done so. The new key waits in a file of its own until the end, so a trade may be killed anywhere.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { silentLog } from '../../base/log.ts'
import { areOtherMachines } from '../../base/machine.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile, readOwnFileIfPresent } from '../../base/own-file.ts'
import type { RunOptions } from '../../config/options.ts'
import { readMachineId } from '../../host/machine-id.ts'
import { leaseKey } from '../../model/lease/lease.ts'
import { NODE_TLS_FILES } from '../../model/state/setup-record.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { putFile, restoreFile, SECRET_MODE } from '../changes/files.ts'
import type { NodeOptions } from '../changes/node-options.ts'
import { hasAddressOfLease } from '../changes/node-removal.ts'
import type { SetupRecord } from '../changes/record.ts'
import { isPermissionDenied, withCalls } from '../etcd/client.ts'
import { isSharedCertificate } from '../etcd/client-identity.ts'
import { newKey } from '../logins/certificates.ts'
import { deleteRequest, requestLogin } from '../logins/request-login.ts'
import { SHARED_USERS } from '../logins/shared-accounts.ts'
import { issuesLogins, readTrustState } from '../logins/trust.ts'
import { nodeEtcd } from '../members/store-services.ts'
import { loginNameOf } from './own-login.ts'

const NEW_KEY_FILE = `${NODE_TLS_FILES.key}.new`
/** The keeper needs less than a second. */
const ANSWER_MS = 15_000

export function lacksOwnLogin({ etcd }: RunOptions): boolean {
  // Another check reports a file that is missing or damaged.
  const hasSharedCertificate =
    orNull(() => isSharedCertificate(readOwnFile(NODE_TLS_FILES.cert, 'certificate'))) === true
  return hasSharedCertificate || etcd.username === SHARED_USERS.node || existsSync(NEW_KEY_FILE)
}

/** Resolves with whether the store and this node are ready for the trade. @throws FlanneletteError of the store */
export async function mayTrade(options: RunOptions): Promise<boolean> {
  if (existsSync(NEW_KEY_FILE)) return true
  if (options.etcd.username === SHARED_USERS.node) {
    // The daemon must first find out whether this host is a copy of another.
    const persisted = new StateDirectory(options.stateDirectory, silentLog).readLease()
    if (persisted === null || persisted.isLost || areOtherMachines(persisted.machine, readMachineId())) return false
    if (!(await hasAddressOfLease(persisted))) return false
  }
  return issuesLogins(await withCalls(nodeEtcd(options), readTrustState))
}

/**
 * Call it with the lock of the host.
 * @param useOptions makes a running daemon use the saved options
 * @throws LoginRefusedError, FlanneletteError `setup-timeout`, and those of the store
 */
export async function tradeLogin(options: NodeOptions, record: SetupRecord, useOptions: () => Promise<void>) {
  const put = (path: string, text: string, mode?: number): void => {
    putFile(record, path, text, mode)
    record.commit()
  }
  const keyPem = readOwnFileIfPresent(NEW_KEY_FILE) ?? newKey()
  put(NEW_KEY_FILE, keyPem, SECRET_MODE)
  const hasCertificate = new X509Certificate(readOwnFile(NODE_TLS_FILES.cert, 'certificate')).checkPrivateKey(
    createPrivateKey(keyPem),
  )
  if (hasCertificate) put(NODE_TLS_FILES.key, keyPem, SECRET_MODE)
  const asker = nodeEtcd(options.run)
  if (!hasCertificate || asker.username === SHARED_USERS.node) {
    const lease = new StateDirectory(options.run.stateDirectory, silentLog).readLease()?.lease
    const application = { name: loginNameOf(options.run), subnets: lease ? leaseKey(lease) : [], replaces: true }
    const { username, password, certPem } = await requestLogin(asker, application, keyPem, { timeoutMs: ANSWER_MS })
    put(NODE_TLS_FILES.cert, certPem)
    put(NODE_TLS_FILES.key, keyPem, SECRET_MODE)
    options.set({ 'etcd-username': username, 'etcd-password': password })
    options.save(record)
    record.commit()
  }
  // The first host keeps the shared certificate as long as the request of an invited host exists.
  await deleteRequest(asker, keyPem).catch((error: unknown) => {
    if (!isPermissionDenied(error)) throw error
  })
  await useOptions()
  await forgetNewKey(record)
}

/** For a host that has got its login in another way too. */
export function forgetNewKey(record: SetupRecord): Promise<void> {
  if (!existsSync(NEW_KEY_FILE)) return Promise.resolve()
  return record.undoTargets([NEW_KEY_FILE], async (change) => {
    if (change.kind === 'file') restoreFile(change)
  })
}
