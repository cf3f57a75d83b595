// A first host that returns after `init --restore` has put another host in its place. It still has the key of the CA and the
// password of root, so only the other members can tell it.
import { orNull } from '../../../base/or-null.ts'
import { KnownMembers } from '../../../model/state/store-members.ts'
import { SetupRecord, setupError } from '../../changes/record.ts'
import { withEtcd } from '../etcd/client.ts'
import { hasStore, STORE_DIRECTORY } from '../etcd/layout.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { keyIdOf, readMemberCertificate } from '../logins/member-login.ts'
import { rootOptions } from '../logins/root-login.ts'
import { refuseClone } from '../members/member-host.ts'
import { responds } from '../members/membership.ts'

/** Resolves with the address of the present first host; with `null` unless a member confirms that this host was replaced. */
export async function findSuccessor(): Promise<string | null> {
  if (!hasStore(STORE_DIRECTORY)) return null
  const root = rootOptions(STORE_DIRECTORY)
  const stateDirectory = SetupRecord.read()?.find('node')?.target
  const urls = stateDirectory === undefined ? [] : new KnownMembers(stateDirectory).read().members
  // A store that has just been restored has no certificate yet.
  const ownKeyId = orNull(() => keyIdOf(readMemberCertificate(STORE_DIRECTORY)))
  if (urls.length === 0 || ownKeyId === null || (await responds(root, root.endpoints))) return null
  const lists = await Promise.allSettled(urls.map((url) => withEtcd({ ...root, endpoints: [url] }, readMembers)))
  const members = lists.flatMap((list) => (list.status === 'fulfilled' ? list.value : []))
  if (members.some(({ keyId }) => keyId === ownKeyId)) return null
  return members.find(({ isFirst }) => isFirst)?.address ?? null
}

/**
 * For the commands of the first host. It also refuses a clone of that host.
 * @param isConfirmed see `detectClone`
 * @throws FlanneletteError `setup-failed`, `not-permitted`
 */
export async function refuseReplacedHost(directory = STORE_DIRECTORY, isConfirmed = false): Promise<void> {
  if (directory !== STORE_DIRECTORY) return
  if (hasStore(directory)) await refuseClone(directory, { isConfirmed })
  const successor = await findSuccessor()
  if (successor === null) return
  const remedy = 'run this command there; to keep this host as a node: flannelette leave --member-only'
  throw setupError(`${successor} has replaced this host as the first host`, remedy)
}
