// Whether the member of this host votes. Without a quorum etcd answers no client, but its port for peers lists the members.
import { once } from 'node:events'
import { get } from 'node:https'
import { json } from 'node:stream/consumers'
import { isJsonObject } from '../../../base/json-object.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import { tlsTrust } from '../../../daemon/store/tls-trust.ts'
import { setupError } from '../../changes/record.ts'
import { storePaths } from '../etcd/layout.ts'
import { peerUrl, readMemberConfig } from '../etcd/member-config.ts'

const LOOPBACK = '127.0.0.1'
const RESPONSE_MS = 10_000

/** A learner that is made the only member leaves a store without a voter. Its etcd must run. @throws FlanneletteError `setup-failed` */
export async function refuseLearner(directory: string): Promise<void> {
  const member = readMemberConfig(directory)
  // An etcd that does not even answer here cannot be evaluated, and its start as the only member says what is wrong.
  const listed = await listMembers(directory, member.port).catch(() => null)
  const own = (Array.isArray(listed) ? listed : [])
    .filter(isJsonObject)
    .find(({ peerURLs }) => Array.isArray(peerURLs) && peerURLs.includes(peerUrl(member)))
  if (own?.isLearner !== true) return
  throw setupError(
    'the member of this host does not vote, so it cannot continue the store alone',
    'run this command on a member that votes; without one, run flannelette leave --member-only --force here, and repeat this command',
  )
}

/** Resolves with whether the etcd of this host has started, with or without a quorum. */
export function answersPeers(directory: string): Promise<boolean> {
  return listMembers(directory, readMemberConfig(directory).port).then(
    () => true,
    () => false,
  )
}

async function listMembers(directory: string, port: number): Promise<unknown> {
  const { memberCa, memberChain, memberKey } = storePaths(directory)
  const request = get(`${peerUrl({ address: LOOPBACK, port })}/members`, {
    ...tlsTrust(LOOPBACK, readOwnFile(memberCa, 'certificate')),
    cert: readOwnFile(memberChain, 'certificate'),
    key: readOwnFile(memberKey, 'certificate'),
    agent: false,
    signal: AbortSignal.timeout(RESPONSE_MS),
  })
  const [response] = await once(request, 'response')
  return json(response)
}
