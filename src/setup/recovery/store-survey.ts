// Asks the members that a node knows, and the nodes that it remembers, whether they run a store. No password is sent.
import { silentLog } from '../../base/log.ts'
import type { RunOptions } from '../../config/options.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import type { MemberHealth } from '../../model/status/store-health.ts'
import type { TlsMaterial } from '../etcd/client.ts'
import { httpsUrl } from '../etcd/layout.ts'
import { probeMember } from '../etcd/member-http.ts'
import { LOOPBACK_NAMES } from '../logins/certificates.ts'
import { MAX_ASKED_NODES, RESPONSE_MS } from '../members/find-members.ts'

export interface StoreProbe extends Pick<MemberHealth, 'state' | 'version' | 'otherStore'> {
  readonly url: string
}

/**
 * Takes seconds if a host is off.
 * @param options those of the node
 * @param addresses those of further hosts to ask
 */
export function surveyStores(
  { etcd, stateDirectory }: RunOptions,
  tls: TlsMaterial,
  addresses: readonly string[] = [],
): Promise<StoreProbe[]> {
  const endpoints = new KnownMembers(stateDirectory).endpoints(etcd.endpoints)
  const port = Number(new URL(endpoints[0]!).port)
  const ofNodes = new StateDirectory(stateDirectory, silentLog)
    .readLeases()
    .filter((lease) => !isVacant(lease))
    .map(({ attributes }) => httpsUrl(identityInWords(attributes), port))
  const urls = [...new Set([...endpoints, ...addresses.map((address) => httpsUrl(address, port)), ...ofNodes])]
    .filter((url) => !LOOPBACK_NAMES.includes(hostIn(url)))
    .slice(0, MAX_ASKED_NODES)
  return Promise.all(urls.map(async (url) => ({ url, ...(await probeMember(url, tls, RESPONSE_MS)) })))
}
