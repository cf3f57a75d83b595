// Changes of etcd's list of members. Each takes a login with the role `root`, and can be repeated.

import type { Etcd3, IMember } from 'etcd3'
import type { Clock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { retrying } from '../../base/poll.ts'
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { setupError } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { isPermissionDenied, isWrongPassword, withEtcd } from '../etcd/client.ts'
import { decimalId, hexId, type PublishedMember, publishMembers, readMembers } from '../etcd/member-keys.ts'

/** etcd refuses a change of its members until all have been connected for 5 s, and an election may come on top. */
export const SETTLE_MS = 20_000

/**
 * Makes a learner vote. For a folder without a user, the keeper of the first host creates the member's login only now, and in
 * two steps: the user, then its role.
 * @throws FlanneletteError which is retryable until the login is complete and the learner has caught up
 */
export async function promoteMember(login: EtcdOptions, id: string): Promise<void> {
  try {
    await promoteAtLeader(login, id)
  } catch (error) {
    if (!isWrongPassword(error) && !isPermissionDenied(error)) throw error
    const message = 'the keeper of the first host has not created the login of this member'
    throw new FlanneletteError('store-refused', message, { retryable: true, cause: error })
  }
}

async function promoteAtLeader(login: EtcdOptions, id: string): Promise<void> {
  const voters = (await withEtcd(login, readMembers)).filter(({ isLearner }) => !isLearner)
  const endpoints = [...new Set([...voters.map(({ url }) => url), ...login.endpoints])]
  await withEtcd({ ...login, endpoints }, async (etcd) => {
    // Before etcd 3.5.28 a follower passes the call on without the login. After this error the next endpoint is tried.
    if (!(await isLeader(etcd))) throw new Error('it is not the leader')
    const member = await listedMember(etcd, id)
    if (member?.isLearner) await etcd.cluster.memberPromote({ ID: member.ID })
    await publishMembers(etcd)
  })
}

/** Removes a member with its key and its user. The member may be that of this host. Resolves with the voters that stay. */
export async function removeMember(login: EtcdOptions, id: string, clock: Clock): Promise<PublishedMember[]> {
  const members = await withEtcd(login, publishMembers)
  const leaving = members.find((member) => member.id === id)
  const staying = members.filter((member) => member !== leaving && !member.isLearner)
  if (leaving === undefined) return staying
  await withEtcd({ ...login, endpoints: [leaving.url] }, async (etcd) => {
    if (staying[0] === undefined || !(await isLeader(etcd))) return
    await etcd.maintenance.moveLeader({ targetID: decimalId(staying[0].id) })
  }).catch(() => {
    // A member that is lost has no leadership to hand over. If a leader is removed, the others elect a new one.
  })
  // A host behind NAT may not reach its own member at the published address.
  const endpoints = [...new Set([...staying.map(({ url }) => url), ...login.endpoints])]
  await retrying({ clock }, SETTLE_MS, () =>
    withEtcd({ ...login, endpoints }, async (etcd) => {
      const member = await listedMember(etcd, id)
      if (member !== undefined) await etcd.cluster.memberRemove({ ID: member.ID })
      await publishMembers(etcd)
    }),
  )
  return staying
}

/** @param members those that the store has after a change */
export function warnOfTwoMembers(members: readonly PublishedMember[], report: Report): void {
  if (members.filter(({ isLearner }) => !isLearner).length !== 2) return
  report.warn('the store has two members, and stops when either is lost. Add a third member.')
}

/** etcd takes a member's URL for its peers from the configuration only once, and the host may have moved since. */
export async function updatePeerUrl(etcd: Etcd3, id: string, url: string): Promise<void> {
  const member = await listedMember(etcd, id)
  if (member === undefined || member.peerURLs.includes(url)) return
  // Before 3.5.31 the update also makes a learner vote (etcd-io/etcd#21737), which can cost the store its quorum.
  if (member.isLearner) {
    const remedy = steps(
      step('Remove the member.', sh`flannelette leave --member-only`, 'its host'),
      step(
        'Then add it with its new address.',
        sh`flannelette add-member ${placeholder('ADDRESS')} ${placeholder('NEW_FOLDER')}`,
        FIRST_HOST,
      ),
    )
    throw setupError('a member that does not vote yet cannot get another address', remedy)
  }
  await etcd.cluster.memberUpdate({ ID: member.ID, peerURLs: [url] })
}

export async function listedMember({ cluster }: Etcd3, id: string): Promise<IMember | undefined> {
  return (await cluster.memberList({})).members.find(({ ID }) => hexId(ID) === id)
}

export async function respondingId({ cluster }: Etcd3): Promise<string> {
  return hexId((await cluster.memberList({})).header.member_id)
}

/** Resolves with whether a member with a quorum accepts the login at one of the endpoints. */
export function responds(login: EtcdOptions, endpoints: readonly string[]): Promise<boolean> {
  if (endpoints.length === 0) return Promise.resolve(false)
  return withEtcd({ ...login, endpoints }, readMembers).then(
    () => true,
    () => false,
  )
}

async function isLeader({ maintenance }: Etcd3): Promise<boolean> {
  const { header, leader } = await maintenance.status()
  return leader === header.member_id
}
