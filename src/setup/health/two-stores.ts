// Finds a second store in one network. A node that takes the place of the first host makes one with another CA. A restore makes
// one with the same CA and logins if it cannot reach the members that have survived; only the cluster IDs tell those apart.
import { orNull } from '../../base/or-null.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import type { RunOptions } from '../../config/options.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { joinNewStore, RUNS_ANOTHER_STORE } from '../../model/status/setup-remedies.ts'
import type { StoreHealth, StoreProblem } from '../../model/status/store-health.ts'
import { readTlsMaterial, withCalls } from '../store/etcd/client.ts'
import { type StoreProbe, surveyStores } from './store-survey.ts'

/** Asks all nodes, which may take seconds. @param options those of the node */
export async function withSecondStore(health: StoreHealth, options: RunOptions): Promise<StoreHealth> {
  // Other checks report a file that is missing.
  const tls = orNull(() => readTlsMaterial(options.etcd))
  if (tls === null) return health
  const probes = await surveyStores(options, tls)
  let problem = await findOtherCa(probes, health, options)
  if (problem === null && health.hasQuorum) problem = await findOtherCluster(probes, options.etcd)
  return problem === null ? health : { ...health, problems: [problem, ...health.problems] }
}

async function findOtherCa(
  probes: readonly StoreProbe[],
  { members, hasQuorum }: StoreHealth,
  options: RunOptions,
): Promise<StoreProblem | null> {
  // The daemon reports another store in place of the only member, and `evaluateStore` one beside a member that responds.
  const reported = members.length === 1 || hasQuorum !== null ? members : []
  const isOfPeer = (url: string): boolean =>
    interfaceWith(hostIn(url)) === undefined && !reported.some(({ otherStore }) => otherStore === url)
  const url = probes.flatMap(({ otherStore }) => otherStore ?? []).find(isOfPeer)
  if (url === undefined) return null
  const address = hostIn(url)
  if (hasQuorum && (await isAwaited(address, options))) {
    // Two nodes that became the first host at the same moment each wait for the other.
    const message = `${address} has not joined this store, and runs another one`
    const remedy = 'to keep this store, run flannelette token here, and there the join that it prints, with --same-host'
    return { about: 'members', severity: 'warning', message, remedy }
  }
  const remedy = joinNewStore(url, options.etcd.username)
  return { about: 'members', severity: 'error', message: `${address} ${RUNS_ANOTHER_STORE}`, remedy }
}

/** Tells which store is the newer one: its host has been a node of the older, but not the reverse. */
async function isAwaited(address: string, options: RunOptions): Promise<boolean> {
  const { readAwaitedLeases } = await import('../store/network/node-list.ts')
  const leases = await readAwaitedLeases(options)
  return leases.some(({ attributes }) => identityInWords(attributes) === address)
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

/** Resolves with `null` for a member without a quorum, which serves no node. */
function readClusterId(login: EtcdOptions): Promise<string | null> {
  const key = { from: keyUnder(login.prefix, 'config'), to: null }
  return withCalls(login, async (calls) => (await calls.range(key)).clusterId).catch(() => null)
}

function twoStores(stores: readonly (readonly string[])[]): StoreProblem {
  const places = stores.map((addresses) => `one at ${addresses.join(' and ')}`).join(', and ')
  return {
    about: 'members',
    severity: 'error',
    message: `two stores run in this network, ${places}; the nodes of one do not learn of changes in the other`,
    remedy:
      'keep the one that has survived, whose data are newer: on the restored host run flannelette leave --force --delete-store, ' +
      'on a surviving member flannelette init --restore BACKUP, and on the restored host the join that this prints, with --same-host',
  }
}
