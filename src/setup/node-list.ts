// The nodes of a network as its store knows them, for `nodes`, `invite` and `remove-node`.
import { formatPrefix, type Prefix, samePrefix } from '../../dataplane/index.ts'
import { systemClock } from '../base/clock.ts'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { silentLog } from '../base/log.ts'
import { sanitize } from '../base/text.ts'
import { type EtcdOptions, keyUnder } from '../config/etcd-options.ts'
import type { RunOptions } from '../config/options.ts'
import { type KeyValue, keysUnder } from '../daemon/store/etcd/calls.ts'
import { openEtcdStore } from '../daemon/store/etcd/etcd-store.ts'
import { holderKey } from '../daemon/store/etcd/name-keys.ts'
import { withStore } from '../daemon/with-store.ts'
import { inAddressOrder } from '../model/lease/diff.ts'
import { makeLease } from '../model/lease/flannel-json.ts'
import { type Holder, holderOfLease, hostNameOf, parseHolder } from '../model/lease/holder.ts'
import { hasKey, identityInWords, type Lease, leaseKey, nameOf, sameSubnet } from '../model/lease/lease.ts'
import type { LeaseStore, UnreadableEntry } from '../model/lease/lease-store.ts'
import { canonicalNodeWord } from '../model/lease/node-word.ts'
import { isVacant, VACANT_ATTRIBUTES } from '../model/lease/vacant-lease.ts'
import { StateDirectory } from '../model/state/state-directory.ts'
import { withCalls } from './etcd/client.ts'
import { type Invitation, readInvitations } from './logins/invitations.ts'

/** `invitation-unused`: the host has not joined yet, or has left. */
export type Admission = 'invitation' | 'invitation-unused' | 'shared-token'

export interface ListedNode {
  /** Vacant for an invitation that no host uses; at revision 0 if its key is gone or cannot be read. */
  readonly lease: Lease
  /** That of its invitation, which only root can write; else the one that the node publishes. */
  readonly name: string | null
  readonly invitation: Invitation | null
  /** `null` in a store that `init` has not made. */
  readonly admitted: Admission | null
  /** Present for a node of a previous store that has yet to join this one. It has published no name. */
  readonly awaited?: Holder
}

/** The network of a command, and its access to the store. */
export interface NetworkHandle {
  /** On the first host with the login of root. */
  readonly options: RunOptions
  readonly isMadeByInit: boolean
  /** The directory of the store on the first host; `null` on other hosts. */
  readonly directory: string | null
}

const MAX_LISTED = 8

/** @throws FlanneletteError of the store */
export function readNodes({ options, isMadeByInit }: NetworkHandle): Promise<ListedNode[]> {
  if (isMadeByInit) return listAdmittedNodes(options.etcd)
  return withStore(options, async (store) => {
    const named = await readNamedLeases(store)
    return named.map(({ lease, name }) => ({ lease, name, invitation: null, admitted: null }))
  })
}

/** Runs `use` with the lease store of a login, and closes the store. */
export async function withLeaseStore<T>(login: EtcdOptions, use: (store: LeaseStore) => Promise<T>): Promise<T> {
  const store = openEtcdStore(login, { clock: systemClock(), log: silentLog, random: Math.random })
  try {
    return await use(store)
  } finally {
    await store.close()
  }
}

/** Lists the nodes and the invitations of the store of `init`. @throws FlanneletteError of the store */
export async function listAdmittedNodes(etcd: EtcdOptions): Promise<ListedNode[]> {
  const named = await withLeaseStore(etcd, readNamedLeases)
  return withCalls(etcd, async (calls) => {
    const invitations = await readInvitations(calls).catch(noneIfUnreadable)
    const { pairs } = await calls.range(keysUnder(keyUnder(etcd.prefix, 'names/')))
    const nameKeys = new Map(pairs.map((pair) => [pair.key, pair]))
    const invited = invitations.map((invitation): ListedNode => {
      const nameKey = nameKeys.get(holderKey(etcd.prefix, invitation.subnets))
      const found = named.find(({ lease }) => hasKey(lease, invitation.subnets))
      const lease = found?.lease ?? makeLease(invitation.subnets, VACANT_ATTRIBUTES, null, 0)
      return { lease, name: invitation.name, invitation, admitted: admissionOfInvited(lease, nameKey) }
    })
    const others = named
      .filter(({ lease }) => !invitations.some(({ subnets }) => hasKey(lease, subnets)))
      .map((node): ListedNode => ({ ...node, invitation: null, admitted: 'shared-token' }))
    const nodes = [...invited, ...others].map((node): ListedNode => {
      const record = nameKeys.get(holderKey(etcd.prefix, leaseKey(node.lease)))
      const holder = record && holderOfLease(node.lease, record)
      return holder?.awaited === undefined ? node : { ...node, awaited: holder }
    })
    return nodes.sort((a, b) => inAddressOrder(a.lease, b.lease))
  })
}

/** `invite` lets nodes read the invitations before it makes one, so a store that refuses this has none. */
function noneIfUnreadable(error: unknown): [] {
  if (error instanceof FlanneletteError && error.code === 'store-refused') return []
  throw error
}

/** A node that was invited after it had joined uses the shared login until `join` is repeated on it. */
function admissionOfInvited(lease: Lease, nameKey: KeyValue | undefined): Admission {
  if (isVacant(lease)) return 'invitation-unused'
  return parseHolder(nameKey?.value ?? '')?.isInvited ? 'invitation' : 'shared-token'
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

export async function readAwaitedNodes(login: EtcdOptions): Promise<ListedNode[]> {
  // The result serves only advice, and the daemon reports a store that cannot be read.
  const nodes = await listAdmittedNodes(login).catch(() => [])
  return nodes.filter(({ awaited }) => awaited !== undefined)
}

/** Returns whether an awaited node has had a login of its own, or has been given one. */
export function needsInvitation({ invitation, awaited }: ListedNode): boolean {
  return invitation !== null || awaited?.awaited === 'invitation'
}

/** Returns the lease that the daemon of this host has last held, unless it has lost it. */
export function readOwnLease(stateDirectory: string): Lease | null {
  const persisted = new StateDirectory(stateDirectory, silentLog).readLease()
  return persisted === null || persisted.isLost ? null : persisted.lease
}

export function isOwnNode({ lease }: ListedNode, own: Lease | null): boolean {
  return own !== null && !isVacant(lease) && sameSubnet(lease, own)
}

/** Returns `null` for an invitation that no host uses. */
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
  const invited = nodes.find(({ invitation }) => invitation?.name.toLowerCase() === wanted)
  if (invited !== undefined) return invited
  const found = nodes.filter((node) => {
    const subnets = leaseKey(node.lease).map(formatPrefix)
    const words = [(node.name ?? node.awaited?.name)?.toLowerCase(), nodeAddress(node), ...subnets, subnets.join()]
    return words.includes(wanted)
  })
  if (found.length <= 1) return found[0] ?? null
  const subnets = found.slice(0, MAX_LISTED).map(({ lease }) => nameOf(lease))
  throw usageError(
    `"${sanitize(word)}" matches ${found.length} nodes`,
    `Name the node by its subnet: ${subnets.join(', ')}.`,
  )
}

export function nodeWithSubnet(subnet: Prefix, nodes: readonly ListedNode[]): ListedNode | null {
  return nodes.find(({ lease }) => samePrefix(lease.tunnels[0].subnet, subnet)) ?? null
}
