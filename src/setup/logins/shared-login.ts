// Recognises a network in which hosts still share one certificate and one login, as they did until 0.11.0. This version does not
// run such a network. Only `init` ends the shared login (end-shared-login.ts), because that cuts hosts off from the store.
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { FIRST_HOST, sh, step, steps } from '../../base/remedy.ts'
import { NODE_TLS_FILES } from '../../model/state/setup-record.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import { isSharedCertificate } from '../etcd/client-identity.ts'

export const SHARED_LOGIN = 'the shared login of flannelette 0.11.0'

export const FINISH_UPGRADE = steps(
  'Install flannelette 0.12.0 on all hosts, and upgrade again when its doctor no longer reports the shared login.',
  step(
    'Or, if the first host already runs this version, end the shared login. Each host that uses it must then join again.',
    sh`flannelette init --yes`,
    FIRST_HOST,
  ),
)

export function sharedLoginError(): FlanneletteError {
  return new FlanneletteError('setup-failed', `this network still has ${SHARED_LOGIN}`, { remedy: FINISH_UPGRADE })
}

/** Returns whether the node of this host has yet to get its own certificate. */
export function hasSharedCertificate(): boolean {
  // Another check reports a file that is missing or damaged.
  return orNull(() => isSharedCertificate(readOwnFile(NODE_TLS_FILES.cert, 'certificate'))) === true
}

/** Returns whether the node has the shared certificate, or has last seen its store trust that certificate. */
export function seesSharedLogin(stateDirectory: string): boolean {
  return hasSharedCertificate() || Boolean(new KnownMembers(stateDirectory).read().trust?.sharedCertificate)
}
