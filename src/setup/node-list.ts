// The nodes of a network as its store knows them, for `nodes`, `invite` and `remove-node`.
import { formatPrefix, type Prefix, samePrefix } from '../../dataplane/index.ts'
import type { Clock } from '../base/clock.ts'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { silentLog } from '../base/log.ts'
import { orNull } from '../base/or-null.ts'
import { readOwnFile } from '../base/own-file.ts'
import { sanitize } from '../base/text.ts'
import { type EtcdOptions, keyUnder } from '../config/etcd-options.ts'
import type { RunOptions } from '../config/options.ts'
import { type EtcdCalls, keysUnder } from '../daemon/store/etcd/calls.ts'
import { openEtcdStore } from '../daemon/store/etcd/etcd-store.ts'
import { LeaseKeys, LeaseTable } from '../daemon/store/etcd/lease-table.ts'
import { holderKey } from '../daemon/store/etcd/name-keys.ts'
import { inAddressOrder } from '../model/lease/diff.ts'
import { makeLease } from '../model/lease/flannel-json.ts'
import { type Holder, holderOfLease, hostNameOf } from '../model/lease/holder.ts'
import { identityInWords, type Lease, leaseKey, nameOf, sameSubnet } from '../model/lease/lease.ts'
import type { LeaseStore, UnreadableEntry } from '../model/lease/lease-store.ts'
import { canonicalNodeWord } from '../model/lease/node-word.ts'
import { isVacant, VACANT_ATTRIBUTES } from '../model/lease/vacant-lease.ts'
import { NODE_TLS_FILES } from '../model/state/setup-record.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import { NETWORK_PREFIX } from './etcd/client.ts'
import { type HostRecord, readHostRecords } from './logins/host-record.ts'
import { publicKeyText } from './logins/login-request.ts'
import type { SetupTools } from './setup-tools.ts'

/** `invitation-unused`: the host has not joined yet. */
export type Admission = 'token' | 'invitation' | 'invitation-unused'

export interface ListedNode {
  /** Vacant for a host whose daemon has yet to start; at revision 0 if its key is gone or cannot be read. */
  readonly lease: Lease
  /** The one that `invite` has given it, which only root can write; else the one that the node publishes. */
  readonly name: string | null
  readonly record: HostRecord | null
  /** `null` in a store that `init` has not made. */
  readonly admitted: Admission | null
  /** Present for a node of a previous store that has yet to join this one. It has published no name. */
  readonly awaited?: Holder
  /** The value of its name key, if it has one. */
  readonly published?: string
}

/** The network of a command, and its access to the store. */
export interface NetworkHandle extends SetupTools {
  /** On the first host with the login of root. */
  readonly options: RunOptions
  readonly isMadeByInit: boolean
  /** The directory of the store on the first host; `null` on other hosts. */
  readonly directory: string | null
}

const MAX_LISTED = 8

/** @throws FlanneletteError of the store */
export function readNodes(network: NetworkHandle): Promise<ListedNode[]> {
  const { options, isMadeByInit, transport } = network
  if (isMadeByInit) return listAdmittedNodes(options.etcd, network)
  return transport.withStore(options, async (store) => {
    const named = await readNamedLeases(store)
    return named.map(({ lease, name }) => ({ lease, name, record: null, admitted: null }))
  })
}

/** Runs `use` with the lease store of a login, and closes the store. */
export async function withLeaseStore<T>(
  login: EtcdOptions,
  clock: Clock,
  use: (store: LeaseStore) => Promise<T>,
): Promise<T> {
  const store = openEtcdStore(login, { clock, log: silentLog, random: Math.random })
  try {
    return await use(store)
  } finally {
    await store.close()
  }
}

/** Lists the nodes and the invitations of the store of `init`. @throws FlanneletteError of the store */
export function listAdmittedNodes(etcd: EtcdOptions, { clock, transport }: SetupTools): Promise<ListedNode[]> {
  return transport.withCalls(etcd, (calls) => listNodes(calls, clock))
}

/** As `listAdmittedNodes`, over an open connection. */
export async function listNodes(calls: EtcdCalls, clock: Clock): Promise<ListedNode[]> {
  const table = new LeaseTable(new LeaseKeys(NETWORK_PREFIX, clock))
  const records = (await readHostRecords(calls).catch(nullIfRefused)) ?? []
  await table.list(calls)
  const { pairs } = await calls.range(keysUnder(keyUnder(NETWORK_PREFIX, 'names/')))
  const nameKeys = new Map(pairs.map((pair) => [pair.key, pair]))
  const describe = (lease: Lease, record: HostRecord | null): ListedNode => {
    const nameKey = nameKeys.get(holderKey(NETWORK_PREFIX, leaseKey(lease)))
    const holder = (nameKey && holderOfLease(lease, nameKey)) ?? null
    const published = holder?.awaited === undefined ? holder?.name : null
    return {
      lease,
      name: (isNamed(record) ? null : published) ?? record?.name ?? null,
      record,
      admitted: admissionOf(lease, record),
      ...(holder?.awaited !== undefined && { awaited: holder }),
      ...(nameKey !== undefined && { published: nameKey.value }),
    }
  }
  const bySubnet = new Map(table.leases.map((lease) => [nameOf(lease), lease]))
  const recorded = new Set(records.map(({ subnet }) => formatPrefix(subnet)))
  const admitted = records.map((record) => {
    const lease = bySubnet.get(formatPrefix(record.subnet))
    return describe(lease ?? makeLease(record.subnets, VACANT_ATTRIBUTES, null, 0), record)
  })
  const others = table.leases.filter((lease) => !recorded.has(nameOf(lease))).map((lease) => describe(lease, null))
  return [...admitted, ...others].sort((a, b) => inAddressOrder(a.lease, b.lease))
}

/** The roles of a stored store get these rights only from the keeper of the first host. */
function nullIfRefused(error: unknown): null {
  if (error instanceof FlanneletteError && error.code === 'store-refused') return null
  throw error
}

/** Returns whether `invite` has named the host. */
export function isNamed(record: HostRecord | null): record is HostRecord {
  return record !== null && !record.isUnnamed
}

function admissionOf(lease: Lease, record: HostRecord | null): Admission {
  if (isVacant(lease) && isNamed(record)) return 'invitation-unused'
  return isNamed(record) ? 'invitation' : 'token'
}

async function readNamedLeases(store: LeaseStore): Promise<Pick<ListedNode, 'lease' | 'name'>[]> {
  const { leases } = await readSnapshot(store)
  const names = (await store.readHostNames?.()) ?? store.hostNames
  return leases.map((lease) => ({ lease, name: lease.nodeName ?? hostNameOf(lease, names) ?? null }))
}

/** @throws FlanneletteError of the store */
export async function readSnapshot(
  store: LeaseStore,
): Promise<{ leases: readonly Lease[]; unreadable: readonly UnreadableEntry[] }> {
  const done = new AbortController()
  try {
    for await (const news of store.watch(done.signal)) {
      done.abort()
      if (news.type === 'disconnected') throw news.error
      return news
    }
    return { leases: [], unreadable: [] }
  } finally {
    done.abort()
  }
}

export async function readAwaitedNodes(login: EtcdOptions, tools: SetupTools): Promise<ListedNode[]> {
  // The result serves only advice, and the daemon reports a store that cannot be read.
  const nodes = await listAdmittedNodes(login, tools).catch(() => [])
  return nodes.filter(({ awaited }) => awaited !== undefined)
}

/** Returns the lease that the daemon of this host has last held, unless it has lost it. */
export function readOwnLease(stateDirectory: string): Lease | null {
  const persisted = new StateDirectory(stateDirectory, silentLog).readLease()
  return persisted === null || persisted.isLost ? null : persisted.lease
}

/** Returns the public key of this host's node; `null` if it has none. */
export function readOwnKey(): string | null {
  return orNull(() => publicKeyText(readOwnFile(NODE_TLS_FILES.key, 'certificate')))
}

/** Another host may have taken the subnet while the daemon of this one was stopped, so the key of a record must fit too. */
export function isOwnNode({ lease, record }: ListedNode, own: Lease | null, readKey = readOwnKey): boolean {
  return own !== null && !isVacant(lease) && sameSubnet(lease, own) && (!record?.key || record.key === readKey())
}

/** Returns `null` until the daemon of a host has started. */
export function nodeAddress({ lease }: ListedNode): string | null {
  return isVacant(lease) ? null : identityInWords(lease.attributes)
}

/** `db1 (192.0.2.11, 10.244.3.0/24)` */
export function nodeInWords(node: ListedNode): string {
  const place = [nodeAddress(node), nameOf(node.lease)].filter((part) => part !== null).join(', ')
  return `${node.name ?? node.awaited?.name ?? 'the node'} (${place})`
}

/**
 * Finds a node by its name, its address or a subnet. Any node can publish any name, so an invitation counts first.
 * @throws FlanneletteError `usage` if the word fits several nodes
 */
export function findNode(word: string, nodes: readonly ListedNode[]): ListedNode | null {
  const wanted = canonicalNodeWord(word)
  const invited = nodes.find(({ record }) => isNamed(record) && record.name.toLowerCase() === wanted)
  if (invited !== undefined) return invited
  const found = nodes.filter((node) => {
    const subnets = leaseKey(node.lease).map(formatPrefix)
    const words = [(node.name ?? node.awaited?.name)?.toLowerCase(), nodeAddress(node), ...subnets, subnets.join()]
    return words.includes(wanted)
  })
  // A host that publishes another name keeps that of its login.
  if (found.length === 0) return nodes.find(({ record }) => record?.name.toLowerCase() === wanted) ?? null
  if (found.length === 1) return found[0]!
  const subnets = found.slice(0, MAX_LISTED).map(({ lease }) => nameOf(lease))
  throw usageError(
    `"${sanitize(word)}" matches ${found.length} nodes`,
    `Name the node by its subnet: ${subnets.join(', ')}.`,
  )
}

export function nodeWithSubnet(subnet: Prefix, nodes: readonly ListedNode[]): ListedNode | null {
  return nodes.find(({ lease }) => samePrefix(lease.tunnels[0].subnet, subnet)) ?? null
}
