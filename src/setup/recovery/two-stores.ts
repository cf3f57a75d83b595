// Finds a second store in one network. A node that takes the place of the first host makes one with another CA. A restore makes
// one with the same CA if it cannot reach the members that have survived; only the cluster IDs tell those apart.

import { orNull } from '../../base/or-null.ts'
import { FIRST_HOST, sh, step, steps } from '../../base/remedy.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { InvitationEndedError } from '../../model/lease/invitation-ended.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { joinNewStore, keepEitherStore, RUNS_ANOTHER_STORE } from '../../model/status/setup-remedies.ts'
import type { StoreHealth, StoreProblem } from '../../model/status/store-health.ts'
import { RESTORE_BACKUP } from '../changes/common-steps.ts'
import { readTlsMaterial, withCalls } from '../etcd/client.ts'
import type { HolderRecord } from '../members/last-holders.ts'
import type { ListedNode } from '../node-list.ts'
import { type StoreProbe, surveyStores } from './store-survey.ts'

/** The hosts of the network that do not use this node's store. */
export interface MissingHosts {
  /** They have a lease, and have yet to join. */
  readonly awaited: readonly ListedNode[]
  /** Their leases have expired. */
  readonly absent: readonly HolderRecord[]
}

/**
 * Asks all hosts, which may take seconds.
 * @param ownStore `ADDRESS:PORT` of a member that serves this node; `null` without one
 * @param options those of the node
 */
export async function findSecondStore(
  health: StoreHealth,
  ownStore: string | null,
  missing: MissingHosts,
  options: RunOptions,
): Promise<StoreProblem | null> {
  // Other checks report a file that is missing.
  const tls = orNull(() => readTlsMaterial(options.etcd))
  if (tls === null) return null
  const absent = missing.absent.map(({ holder }) => holder.address)
  const unknown = ownStore === null ? await readUnknownSenders(options) : []
  const probes = await surveyStores(options, tls, [...absent, ...unknown])
  const url = findOtherCa(probes, health)
  if (url === undefined) return health.hasQuorum ? findOtherCluster(probes, options.etcd) : null
  if (ownStore !== null) return twoWorkingStores(ownStore, url, missing)
  const remedy = joinNewStore(url)
  return { about: 'members', severity: 'error', message: `${hostIn(url)} ${RUNS_ANOTHER_STORE}`, remedy }
}

/**
 * A store without a quorum cannot name the hosts whose leases have expired. One of them that runs a second store still sends
 * tunnel packets to this node.
 */
async function readUnknownSenders({ stateDirectory }: RunOptions): Promise<string[]> {
  // Another check reports a daemon without a status.
  const found = await findStatus({ stateDirectory }).catch(() => null)
  const offenders = found?.status.offenders ?? []
  return offenders.filter(({ reason }) => reason === 'unknown-peer').map(({ outerSource }) => outerSource)
}

/** Returns the URL of a store with another CA that nothing else reports. */
function findOtherCa(probes: readonly StoreProbe[], { members, hasQuorum }: StoreHealth): string | undefined {
  // The daemon reports another store in place of the only member, and `evaluateStore` one beside a member that responds.
  const reported = members.length === 1 || hasQuorum !== null ? members : []
  const isOfPeer = (url: string): boolean =>
    interfaceWith(hostIn(url)) === undefined && !reported.some(({ otherStore }) => otherStore === url)
  return probes.flatMap(({ otherStore }) => otherStore ?? []).find(isOfPeer)
}

function twoWorkingStores(ownStore: string, otherUrl: string, { awaited, absent }: MissingHosts): StoreProblem {
  const address = hostIn(otherUrl)
  const remedy = keepEitherStore(ownStore, new URL(otherUrl).host)
  if (awaited.some(({ lease }) => identityInWords(lease.attributes) === address)) {
    const message = `${address} has not joined this store, and runs another one`
    return { about: 'members', severity: 'warning', message, remedy }
  }
  const message = `${address} ${RUNS_ANOTHER_STORE}`
  if (!absent.some(({ holder }) => holder.address === address)) {
    return { about: 'members', severity: 'error', message, remedy }
  }
  // A host that has left without reaching the store may have started an unrelated network.
  const remove = sh`flannelette remove-node ${address}`
  return {
    about: 'members',
    severity: 'warning',
    message: `${message}, and its lease here has expired`,
    remedy: steps(remedy, step(`If ${address} now belongs to another network, remove it.`, remove, FIRST_HOST)),
  }
}

async function findOtherCluster(probes: readonly StoreProbe[], login: EtcdOptions): Promise<StoreProblem | null> {
  const urls = probes.filter(({ version }) => version !== null).map(({ url }) => url)
  if (urls.length < 2) return null
  const ids = await Promise.all(urls.map((url) => readClusterId({ ...login, endpoints: [url] })))
  const stores = [...new Set(ids)]
    .filter((id) => id !== null)
    .map((id) => urls.filter((_, index) => ids[index] === id).map(hostIn))
  return stores.length < 2 ? null : twoStores(stores)
}

/**
 * Resolves with `null` for a member without a quorum, which serves no node. A store that does not know this node tells it no ID,
 * but differs from one that does.
 */
function readClusterId(login: EtcdOptions): Promise<string | null> {
  const key = { from: keyUnder(login.prefix, 'config'), to: null }
  return withCalls(login, async (calls) => (await calls.range(key)).clusterId).catch((error: unknown) =>
    error instanceof InvitationEndedError ? 'refused' : null,
  )
}

function twoStores(stores: readonly (readonly string[])[]): StoreProblem {
  const places = stores.map((addresses) => `one at ${addresses.join(' and ')}`).join(', and ')
  return {
    about: 'members',
    severity: 'error',
    message: `two stores run in this network, ${places}; the nodes of one store do not see changes in the other`,
    remedy: steps(
      'If the lost first host has come back since the restore, keep the restored store. In that case, skip the steps below, and ' +
        'see docs/repairs.md#if-the-lost-first-host-comes-back.',
      'If members of the old store kept running during the restore, keep the old store, because its data is newer.',
      step('Delete the restored store.', sh`flannelette leave --force --delete-store`, 'the restored host'),
      step('Make a surviving member the first host.', RESTORE_BACKUP, 'a surviving member'),
      'On the restored host, run the join command that init prints, and add --same-host.',
    ),
  }
}
