// Writes passwords so that every member stores them. etcd 3.5 hashes a password before it replicates it, in a field that 3.4
// does not know, so a member with 3.4 stores the empty password (etcd-io/etcd#11943). All versions understand what 3.4 sends.
import type { Etcd3 } from 'etcd3'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { readTlsMaterial, targetOf } from '../../daemon/store/etcd/credentials.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { setupError } from '../changes/record.ts'
import { readVersions } from '../etcd/member-http.ts'
import { clientUrlOf } from '../etcd/member-keys.ts'
import { minorsAhead } from '../etcd/version.ts'
import { asRoot } from './root-login.ts'

const RESPONSE_MS = 4000

/**
 * Runs `write` at a member through which a password may be written.
 * @param root the options for the member of this host
 * @param etcd a connection with those options
 * @throws FlanneletteError `setup-failed` while a member that may have etcd 3.4 cannot take the call, and those of the store
 */
export async function atOldestMember<T>(root: EtcdOptions, etcd: Etcd3, write: (oldest: Etcd3) => Promise<T>) {
  const oldest = await oldestMembers(root, etcd)
  return oldest === root ? write(etcd) : asRoot(oldest, write)
}

async function oldestMembers(root: EtcdOptions, etcd: Etcd3): Promise<EtcdOptions> {
  const { header, members } = await etcd.cluster.memberList({})
  // A member has no name before its first start, and `join` starts none that is older than all others.
  const started = members.filter(({ ID, name }) => ID !== header.member_id && name !== '')
  if (started.length === 0) return root
  const tls = readTlsMaterial(root)
  const { url, files } = targetOf(root.endpoints[0]!, root)
  const own = await readVersions(url, readTlsMaterial(files), RESPONSE_MS)
  if (own !== null && !sendsHashes(own.server)) return root
  if (own?.cluster && sendsHashes(own.cluster)) return root

  const others = await Promise.all(
    started.map(async (member) => {
      const url = clientUrlOf(member)
      return { url, isLearner: member.isLearner, versions: await readVersions(url, tls, RESPONSE_MS) }
    }),
  )
  const maybeOld = others.filter(({ versions }) => versions === null || !sendsHashes(versions.server))
  if (maybeOld.length === 0) return root
  const serving = maybeOld.filter(({ versions, isLearner }) => versions !== null && !isLearner)
  if (serving.length > 0) return { ...root, endpoints: serving.map(({ url }) => url) }
  const hosts = maybeOld.map(({ url }) => hostIn(url)).join(' or ')
  throw setupError(
    `a password must be written through the member with etcd 3.4, but ${hosts} serves no clients`,
    steps(
      'Start that member, or upgrade its etcd.',
      step('If its host is lost, remove it.', sh`flannelette remove-node ${placeholder('NAME')}`),
    ),
  )
}

function sendsHashes(version: string): boolean {
  return minorsAhead(version, '3.5') >= 0
}
