// Stores leases in etcd v3, at the keys and in the format of flannel: `<prefix>/config` is the network config,
// `<prefix>/subnets/<key>` a lease, which the server deletes at the end of its etcd lease of 24 h. A key without an
// etcd lease is a reservation: it never expires, and a write keeps it a reservation. The exception is the lease of
// an awaited host, which expires again from its first write on.
//
// Every write is a transaction whose conditions are the values read before. A write that loses a race revokes its etcd
// lease and reads again. A write that succeeds revokes the etcd lease that the key had before.
//
// A transaction whose response is lost is repeated at the next endpoint. If no endpoint responds, the daemon does not revoke its
// etcd lease, because that could delete the key.
//
// A key begins with its IPv4 subnet, so a condition on that prefix keeps two nodes from claiming the same one. No condition
// can do that for IPv6. The transaction therefore also reads the leases written since the listing, and the later node gives
// up.
import { EventEmitter } from 'node:events'
import type { Prefix } from '../../../../dataplane/index.ts'
import { delay } from '../../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { step } from '../../../base/remedy.ts'
import { nameOperand } from '../../../base/shell-command.ts'
import { type EtcdOptions, etcdctlCommand, keyUnder } from '../../../config/etcd-options.ts'
import { type Invitee, parseInvitedUser } from '../../../config/invited-user.ts'
import {
  chooseSubnets,
  fitsNetwork,
  fitsRange,
  lowestSubnet,
  reportTakenSubnets,
  type SubnetChoice,
} from '../../../model/lease/allocate.ts'
import { LEASE_TTL_MS, LeaseConflictError } from '../../../model/lease/allocations.ts'
import { type ConfigOutcome, STARTING } from '../../../model/lease/config-outcome.ts'
import { collide } from '../../../model/lease/diff.ts'
import { formatLeaseValue, makeLease, parseSubnetKey } from '../../../model/lease/flannel-json.ts'
import { type Holder, type HostNames, LAST_HOLDERS_PREFIX } from '../../../model/lease/holder.ts'
import { identityOf, type Lease, type LeaseKey, leaseKey, sameSubnet } from '../../../model/lease/lease.ts'
import type {
  AcquireRequest,
  HolderState,
  LeaseNews,
  LeaseStore,
  StoreOptions,
} from '../../../model/lease/lease-store.ts'
import { isVacant } from '../../../model/lease/vacant-lease.ts'
import type { KnownMembers } from '../../../model/state/store-members.ts'
import {
  type ChangeResponse,
  type EtcdCalls,
  inBytes,
  type KeyCondition,
  type KeyRange,
  type KeyValue,
  keysUnder,
  type WatchMessage,
} from './calls.ts'
import { EtcdConnection } from './connection.ts'
import { isRefusal } from './failure.ts'
import { LeaseKeys, LeaseTable } from './lease-table.ts'
import { LeaseWatch } from './lease-watch.ts'
import { learningMembers, toolsOfList } from './member-list.ts'
import { missingConfigError } from './missing-config.ts'
import { NameKeys } from './name-keys.ts'
import { findReservation, readAssignedKey, vacated } from './reservation.ts'
import { type GuardedNode, RestoreGuard } from './restore-guard.ts'
import { sharingStoreAddress } from './store-address.ts'
import { StoreHistory } from './store-history.ts'
import { WatchSession } from './watch-session.ts'

/** Number of lost races after which acquiring fails, as with flannel. */
const RACE_RETRIES = 10
/** Milliseconds after which a broken watch of the config key is started again. */
const CONFIG_RETRY_MS = 3000

/** The etcd lease of a key, and its expiry by the wall clock. `null`: a reservation. */
type Lifetime = { readonly leaseId: string; readonly expiresAtMs: number } | null

/** The parts of one transaction besides writing a lease. */
interface Write {
  readonly when: readonly KeyCondition[]
  readonly deletes?: readonly string[]
  /** For a key that does not exist yet: the revision of the read that found no key. */
  readonly absentAt?: number
}

interface Written {
  /** `null`: a condition did not hold, or an earlier lease overlaps the subnets. */
  readonly lease: Lease | null
  readonly answer: ChangeResponse
}

interface EtcdStoreOptions extends StoreOptions {
  /** The node that must not lose its pre-shared key by a restore. Default: the store is not used for a node. */
  readonly node?: GuardedNode
}

/**
 * @param members the members of a store of `init`, which the node uses besides its endpoints
 * @throws FlanneletteError `usage` when a TLS file cannot be read
 */
export function openEtcdStore(etcd: EtcdOptions, options: EtcdStoreOptions, members?: KnownMembers): LeaseStore {
  const listEndpoints = () => members?.endpoints(etcd.endpoints) ?? etcd.endpoints
  return new EtcdStore(etcd, new EtcdConnection(etcd, options.log, listEndpoints), options, members)
}

/** `etcd:http://10.0.0.1:2379,http://10.0.0.2:2379/coreos.com/network`, in whatever order the endpoints are given. */
function storeName(endpoints: readonly string[], prefix: string): string {
  return `etcd:${endpoints.toSorted().join(',')}${prefix.startsWith('/') ? prefix : ` (prefix "${prefix}")`}`
}

export class EtcdStore implements LeaseStore {
  readonly name: string
  readonly locations: readonly string[]
  readonly client: string
  readonly remote = true
  readonly assignsSubnets = false
  readonly replacesFlannel = false
  readonly #etcd: EtcdOptions
  readonly #configKey: KeyRange
  readonly #calls: EtcdCalls
  readonly #options: EtcdStoreOptions
  readonly #members: KnownMembers | undefined
  readonly #revisions = new EventEmitter<{ read: [number] }>()
  readonly #keys: LeaseKeys
  readonly #names: NameKeys
  readonly #guard: RestoreGuard | undefined
  readonly #history: StoreHistory | undefined
  /** `null` unless the user is that of a single host. */
  readonly #invitee: Invitee | null
  /** The etcd lease of the last write of this process: it outlives a key that another program deletes. */
  #lastLeaseId: string | null = null

  constructor(etcd: EtcdOptions, calls: EtcdCalls, options: EtcdStoreOptions, members?: KnownMembers) {
    const { endpoints, prefix } = etcd
    this.name = storeName(endpoints, prefix)
    this.#members = members
    this.locations = [...endpoints, ...(members?.read().former ?? [])].map((endpoint) => storeName([endpoint], prefix))
    this.client = etcdctlCommand(etcd).line
    this.#etcd = etcd
    this.#configKey = { from: inBytes(keyUnder(prefix, 'config')), to: null }
    this.#calls = calls
    this.#options = options
    this.#keys = new LeaseKeys(inBytes(prefix), options.clock)
    this.#invitee = parseInvitedUser(etcd.username)
    this.#names = new NameKeys(
      prefix,
      calls,
      options,
      this.#invitee !== null,
      options.node?.isDaemon ? members : undefined,
    )
    if (options.node?.isDaemon) this.#names.publishOutcome(STARTING)
    this.#guard = options.node && new RestoreGuard(options.node, this.locations, options.log)
    if (members && options.node?.isDaemon) this.#history = new StoreHistory(options.node.stateDirectory, options.log)
  }

  get hasGoneBack(): boolean | undefined {
    return this.#history?.hasGoneBack
  }

  get keepsKey(): boolean | undefined {
    return this.#guard?.keepsKey
  }

  get host(): LeaseStore['host'] {
    return { name: this.#options.hostName ?? null, machine: this.#options.machine ?? null }
  }

  get learnedEndpoint(): string | undefined {
    const endpoint = this.#calls.lastEndpoint
    return endpoint === undefined || this.#etcd.endpoints.includes(endpoint) ? undefined : endpoint
  }

  get hostNames(): LeaseStore['hostNames'] {
    return this.#names.names
  }

  readHostNames(): Promise<HostNames> {
    return this.#names.readNames()
  }

  readHolder(lease: Lease): Promise<Holder | null> {
    return this.#names.readHolder(lease)
  }

  async recordDeparture(subnets: LeaseKey): Promise<void> {
    const reserved = await this.readReservation()
    if (reserved === null) await this.#names.recordDeparture(subnets, 0)
    else if (isVacant(reserved)) await this.#names.recordDeparture(leaseKey(reserved), reserved.revision)
  }

  askHolder(lease: Lease, signal: AbortSignal): Promise<HolderState> {
    return this.#names.askHolder(lease, signal)
  }

  async readNetworkConfig(): Promise<string> {
    const { pairs, clusterId, revision: ofStore } = await this.#calls.range(this.#configKey)
    this.#revisions.emit('read', ofStore)
    if (pairs[0] === undefined) throw await missingConfigError(this.#etcd, this.#calls)
    const { value: text, modRevision: revision, version: writes } = pairs[0]
    return this.#guard?.choose({ text, clusterId, revision, writes }) ?? text
  }

  async awaitNetworkConfig(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    while (!signal.aborted) {
      const session = new WatchSession(clock, signal)
      try {
        return await this.#watchForConfig(session)
      } catch {
        // The caller reads the config from time to time, and reports the error then.
        await delay(clock, CONFIG_RETRY_MS, signal)
      } finally {
        session.close()
      }
    }
  }

  async readReservation(): Promise<Lease | null> {
    if (this.#invitee === null) return null
    const table = await this.#list()
    return findReservation(this.#invitee, table.leases)
  }

  async acquire(request: AcquireRequest): Promise<Lease> {
    for (let attempt = 1; attempt <= RACE_RETRIES; attempt++) {
      const table = await this.#list()
      reportTakenSubnets(request, table.leases)
      const choice = await this.#choose(request, table)
      const { lease, answer } =
        choice.action === 'adopt'
          ? await this.#adopt(request, choice, table)
          : await this.#create(request, choice, table)
      if (lease !== null) return lease
      // The response to a lost race names the winner, and the next listing may fail.
      reportTakenSubnets(request, this.#leasesIn(answer.pairs))
    }
    const message = `other nodes took the chosen subnet ${RACE_RETRIES} times in a row`
    throw new FlanneletteError('lease-conflict', message, {
      remedy: 'The daemon tries again by itself. This can happen when many nodes start at once.',
      retryable: true,
    })
  }

  async renew(lease: Lease): Promise<Lease> {
    const written = await this.#write(lease, { when: [this.#unchanged(lease)] })
    if (written.lease !== null) return written.lease
    const rival = this.#rivalIn(written.answer.pairs, lease)
    if (rival !== null) throw new LeaseConflictError(lease, rival)
    return this.#restore(lease)
  }

  async release(lease: Lease): Promise<void> {
    if (this.#invitee !== null) {
      await this.#write(vacated(lease), { when: [this.#unchanged(lease)] })
      return
    }
    const key = this.#keyOf(lease)
    const change = { when: [this.#unchanged(lease)], deletes: [key], readOtherwise: { from: key, to: null } }
    await this.#revokeUnused(await this.#names.commit(change, lease))
  }

  async read(own: Lease): Promise<Lease | null> {
    const { pairs } = await this.#calls.range(this.#keys.rivalsOf(leaseKey(own)))
    const newestFirst = [...pairs].sort((a, b) => b.modRevision - a.modRevision)
    for (const pair of newestFirst) {
      const { lease, leaseId } = this.#keys.read(pair)
      if (lease !== null && sameSubnet(lease, own)) return await this.#withExpiry(lease, leaseId)
    }
    return null
  }

  watch(signal: AbortSignal, own?: Lease): AsyncIterable<LeaseNews> {
    const { clock, random, hostName, node } = this.#options
    // Only the node's own watch counts: a second one may lag behind it.
    const history = own && this.#history
    const leases = new LeaseWatch({ calls: this.#calls, keys: this.#keys, clock, random, history }).run(signal)
    const members = this.#members
    let news = members
      ? learningMembers(leases, this.#calls, members, toolsOfList(this.#etcd, members, this.#options), this.#revisions)
      : leases
    if (history && node) {
      news = sharingStoreAddress(news, { ...this.#options, etcd: this.#etcd, stateDirectory: node.stateDirectory })
    }
    return hostName === undefined ? news : this.#names.following(news, own)
  }

  publishOutcome(outcome: ConfigOutcome): void {
    this.#names.publishOutcome(outcome)
  }

  async publishReady(): Promise<void> {}

  async close(): Promise<void> {
    this.#names.close()
    this.#calls.close()
  }

  /** Resolves when the config key exists. @throws the reason for which a read or the stream failed */
  async #watchForConfig(session: WatchSession): Promise<void> {
    const isPut = ({ events }: WatchMessage) => events.some(({ type }) => type === 'put')
    const { pairs, revision } = await this.#calls.range(this.#configKey)
    if (pairs.length > 0) return
    await session.open(this.#calls, this.#configKey, revision)
    for (;;) {
      const messages = await session.next()
      if (messages.some(isPut)) return
      if (messages.length > 0) continue
      if ((await this.#calls.range(this.#configKey)).pairs.length > 0) return
      session.keepAlive()
    }
  }

  /** Returns the lease with the server's expiry, which is requested for own leases only. */
  async #withExpiry(lease: Lease, leaseId: string | null): Promise<Lease> {
    if (leaseId === null) return lease
    const left = await this.#calls.timeToLive(leaseId)
    return { ...lease, expiresAtMs: this.#options.clock.wallMs() + (left ?? 0) * 1000 }
  }

  async #list(): Promise<LeaseTable> {
    const table = new LeaseTable(this.#keys)
    await table.list(this.#calls)
    return table
  }

  /** @throws FlanneletteError `out-of-subnets` */
  async #choose(request: AcquireRequest, table: LeaseTable): Promise<SubnetChoice> {
    const { reserved, network } = request
    const keepsIpv4 = this.#invitee && network.ipv4 && fitsRange(network.ipv4, this.#invitee.subnet)
    if (keepsIpv4 && reserved && !fitsNetwork(network, reserved)) {
      const subnets = await readAssignedKey(this.#invitee, reserved, network, this.#calls)
      return { action: 'create', subnets, discard: [reserved], note: null }
    }
    const holders = new Map<Lease, Holder | null>()
    for (const lease of request.isForeign === undefined ? [] : table.leases) {
      if (identityOf(lease.attributes) === request.publicIp) holders.set(lease, await this.readHolder(lease))
    }
    const avoided = await this.#readFormerSubnets()
    const withHolders = { ...request, avoided, readHolder: (lease: Lease) => holders.get(lease) ?? null }
    const random = this.#etcd.setupRole === 'first' && table.leases.length === 0 ? lowestSubnet : this.#options.random
    const choose = (leases: readonly Lease[]) => chooseSubnets(withHolders, leases, table.blocked, random)
    try {
      return choose(table.leases)
    } catch (error) {
      if (!(error instanceof FlanneletteError) || error.code !== 'out-of-subnets') throw error
      // All lifetimes are equal: the lease written longest ago expires first. One call reports that time to the
      // operator.
      const [oldest] = table.leases.filter(({ expiresAtMs }) => expiresAtMs !== null).sort(byRevision)
      if (oldest === undefined) throw error
      const dated = await this.#withExpiry(oldest, table.sourceOf(oldest)?.leaseId ?? null)
      return choose(table.leases.map((lease) => (lease === oldest ? dated : lease)))
    }
  }

  /** Only the store of `init` notes the subnets that hosts have held. */
  async #readFormerSubnets(): Promise<Prefix[]> {
    if (this.#members === undefined) return []
    try {
      const { pairs } = await this.#calls.range(keysUnder(LAST_HOLDERS_PREFIX))
      return pairs.flatMap(({ key }) => parseSubnetKey(key.slice(LAST_HOLDERS_PREFIX.length)) ?? [])
    } catch (error) {
      if (!isRefusal(error)) throw error
      return [] // the keeper has yet to add this right to the stored roles
    }
  }

  async #adopt(
    request: AcquireRequest,
    { lease, discard }: Extract<SubnetChoice, { action: 'adopt' }>,
    table: LeaseTable,
  ): Promise<Written> {
    const existing = await this.#withExpiry(lease, table.sourceOf(lease)?.leaseId ?? null)
    const attributes = request.attributes(existing, table.leases)
    const adopted = makeLease(leaseKey(lease), attributes, lease.expiresAtMs, lease.revision)
    return this.#write(adopted, {
      when: [lease, ...discard].map((old) => this.#unchanged(old)),
      deletes: discard.map((old) => this.#keyOf(old)),
    })
  }

  async #create(
    request: AcquireRequest,
    { subnets, discard, note }: Extract<SubnetChoice, { action: 'create' }>,
    table: LeaseTable,
  ): Promise<Written> {
    const { log, clock } = this.#options
    if (note !== null) log.warn('previous-subnet-unavailable', note)
    const isReplaced = discard.some((old) => collide(old, subnets))
    const free = isReplaced ? { from: this.#keys.keyOf(subnets), to: null } : this.#keys.rivalsOf(subnets)
    const attributes = request.attributes(discard[0] ?? null, table.leases)
    const expiresAtMs = this.#invitee === null ? clock.wallMs() + LEASE_TTL_MS : null
    return this.#write(makeLease(subnets, attributes, expiresAtMs, 0), {
      when: [{ ...free, version: 0 }, ...discard.map((old) => this.#unchanged(old))],
      deletes: discard.map((old) => this.#keyOf(old)),
      absentAt: table.revision,
    })
  }

  /**
   * The key is gone, or contains no lease. Writes the lease again unless another lease took some of the subnets
   * meanwhile.
   */
  async #restore(lease: Lease): Promise<Lease> {
    const table = await this.#list()
    const other = table.leases.find((candidate) => collide(candidate, leaseKey(lease)))
    if (other !== undefined) throw new LeaseConflictError(lease, other)
    const key = this.#keyOf(lease)
    const unreadable = table.known(key)
    const condition: KeyCondition =
      unreadable === undefined
        ? { ...this.#keys.rivalsOf(leaseKey(lease)), version: 0 }
        : { from: key, to: null, modRevision: unreadable.modRevision }
    const written = await this.#write(lease, { when: [condition], absentAt: table.revision })
    if (written.lease !== null) return written.lease
    const rival = this.#rivalIn(written.answer.pairs, lease)
    if (rival !== null) throw new LeaseConflictError(lease, rival)
    const message = `this node's lease ${key} cannot be restored: its key in etcd contains something else`
    const remedy = step(
      'Delete the key, so that the daemon can write its lease.',
      etcdctlCommand(this.#etcd, 'del', ...nameOperand(key)),
    )
    throw new FlanneletteError('store-unreadable', message, { remedy, retryable: true })
  }

  #unchanged(lease: Lease): KeyCondition {
    return { from: this.#keyOf(lease), to: null, modRevision: lease.revision }
  }

  #keyOf(lease: Lease): string {
    return this.#keys.keyOf(leaseKey(lease))
  }

  #leasesIn(pairs: readonly KeyValue[]): Lease[] {
    return pairs.flatMap((pair) => this.#keys.read(pair).lease ?? [])
  }

  /** Returns the lease among these that overlaps the subnets; of several the latest. */
  #rivalIn(pairs: readonly KeyValue[], lease: Lease): Lease | null {
    const held = this.#leasesIn(pairs)
    const rivals = held.filter((other) => collide(other, leaseKey(lease)) && other.revision !== lease.revision)
    return rivals.sort(byRevision).at(-1) ?? null
  }

  /**
   * Writes the lease with a fresh lifetime if all conditions hold; a lease without an expiry is written as a
   * reservation.
   */
  async #write(lease: Lease, { when, deletes = [], absentAt }: Write): Promise<Written> {
    const lifetime = (await this.#isReservation(lease)) ? null : await this.#grant()
    const put = {
      key: this.#keyOf(lease),
      value: formatLeaseValue(lease.attributes),
      leaseId: lifetime?.leaseId ?? null,
    }
    const readAfter = absentAt === undefined ? {} : { readAfter: { ...this.#keys.range, minModRevision: absentAt + 1 } }
    const readOtherwise = this.#keys.rivalsOf(leaseKey(lease))
    const commit = this.#names.commit({ when, puts: [put], deletes, ...readAfter, readOtherwise }, lease)
    const answer = await commit.catch(async (error: unknown) => {
      // The write may have happened nevertheless: revoking its etcd lease now would delete a renewed key.
      if (absentAt !== undefined) await this.#revoke(put.leaseId)
      throw error
    })
    // After a first attempt without a response the second one fails: then the key has our etcd lease.
    const mine = answer.pairs.find(
      ({ key, value, leaseId }) => key === put.key && value === put.value && leaseId === lifetime?.leaseId,
    )
    const revision = answer.done ? answer.revision : mine?.modRevision
    if (revision !== undefined) {
      const written = { ...lease, expiresAtMs: lifetime?.expiresAtMs ?? null, revision }
      await this.#revokeUnused(answer)
      this.#lastLeaseId = put.leaseId
      if (absentAt === undefined || !this.#isLater(written, answer.pairs)) return { lease: written, answer }
      await this.release(written)
    }
    await this.#revoke(put.leaseId)
    return { lease: null, answer }
  }

  /**
   * No condition of a transaction covers IPv6 subnets or overlaps: of two leases that collide the later one is deleted.
   */
  #isLater(lease: Lease, pairs: readonly KeyValue[]): boolean {
    const key = this.#keyOf(lease)
    return pairs.some((pair) => {
      const other = pair.key === key ? null : this.#keys.read(pair).lease
      return other !== null && collide(other, leaseKey(lease)) && pair.createRevision < lease.revision
    })
  }

  async #isReservation(lease: Lease): Promise<boolean> {
    if (lease.expiresAtMs !== null) return false
    return this.#invitee !== null || !(await this.#names.isAwaited(lease))
  }

  async #grant(): Promise<Lifetime> {
    const grantedAtMs = this.#options.clock.wallMs()
    const { id, ttlSeconds } = await this.#calls.grant(LEASE_TTL_MS / 1000)
    return { leaseId: id, expiresAtMs: grantedAtMs + ttlSeconds * 1000 }
  }

  /** Revokes the etcd leases that a write has left without a key. An operator may have attached other keys to them. */
  async #revokeUnused({ replaced }: ChangeResponse): Promise<void> {
    for (const id of new Set([this.#lastLeaseId, ...replaced.map(({ leaseId }) => leaseId)])) {
      if (id !== null && (await this.#calls.isUnused(id).catch(() => false))) await this.#revoke(id)
    }
  }

  /** Best effort: an etcd lease that is not revoked expires. */
  async #revoke(id: string | null): Promise<void> {
    if (id === null) return
    await this.#calls.revoke(id).catch((error: unknown) => {
      this.#options.log.debug('etcd-lease-left', `etcd lease ${id} could not be revoked: ${inOneLine(error)}`)
    })
  }
}

function byRevision(a: Lease, b: Lease): number {
  return a.revision - b.revision
}
