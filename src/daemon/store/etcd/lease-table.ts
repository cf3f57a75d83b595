// All leases of the store at one revision: listed page by page, then updated by events. A key that cannot be read does
// not affect other keys: snapshots list it, and the last good content of that key stays valid until the key is
// deleted.
//
// The TTL of other nodes' leases is not requested, which would cost a request per node. They end when their key is deleted.
import type { Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { keyUnder } from '../../../config/etcd-options.ts'
import { LEASE_TTL_MS } from '../../../model/lease/allocations.ts'
import { inAddressOrder, replaceLease } from '../../../model/lease/diff.ts'
import { formatSubnetKey, makeLease, parseLeaseValue, parseSubnetKey } from '../../../model/lease/flannel-json.ts'
import type { Lease, LeaseKey } from '../../../model/lease/lease.ts'
import type { UnreadableEntry } from '../../../model/lease/lease-store.ts'
import {
  CompactedError,
  type EtcdCalls,
  type KeyRange,
  type KeyValue,
  keysUnder,
  type RangeResponse,
  type WatchMessage,
} from './calls.ts'
import type { HistoryPoint } from './store-history.ts'

/** Number of keys per page of a listing. */
const PAGE_KEYS = 1000
/** Number of listings that are started again because the server compacted the revision of the first page meanwhile. */
const MAX_LISTINGS = 3

/** The known state of one key. */
export interface KnownKey extends KeyValue {
  /** `null`: the key never contained a readable lease. */
  readonly lease: Lease | null
  /** Why the present content is not a lease, `null` if it is a lease. */
  readonly unreadable: UnreadableEntry | null
  /** Subnets that the key claims although the node that holds them is unknown. */
  readonly blocked: readonly Prefix[]
}

/** Keys of leases and their content. */
export class LeaseKeys {
  /** All keys of leases. */
  readonly range: KeyRange
  readonly #clock: Clock

  /** `prefix` as in EtcdOptions, one character a byte. */
  constructor(prefix: string, clock: Clock) {
    this.range = keysUnder(keyUnder(prefix, 'subnets/'))
    this.#clock = clock
  }

  keyOf(subnets: LeaseKey): string {
    return this.range.from + formatSubnetKey(subnets)
  }

  /** Returns every key of that first subnet, with any IPv6 subnet: such leases exclude each other. */
  rivalsOf([subnet]: LeaseKey): KeyRange {
    return keysUnder(this.keyOf([subnet]))
  }

  /**
   * Reads a pair, given the known state of its key. The server is not asked for the remaining lifetime: a delete event
   * reports the end of a lease. The expiry here is a whole lifetime after the lease is first seen, the latest possible
   * time.
   */
  read(pair: KeyValue, before?: KnownKey): KnownKey {
    const { modRevision, leaseId } = pair
    if (before?.modRevision === modRevision) return before
    const name = pair.key.slice(this.range.from.length)
    const key = parseSubnetKey(name)
    try {
      if (key === null) throw new Error('its name is not a lease key such as 10.244.1.0-24')
      const attributes = parseLeaseValue(pair.value)
      const expiresAtMs = leaseId === null ? null : this.#clock.wallMs() + LEASE_TTL_MS
      const lease = makeLease(key, attributes, expiresAtMs, modRevision)
      return { ...pair, lease, unreadable: null, blocked: [] }
    } catch (error) {
      const lease = before?.lease ?? null
      const why = (error as Error).message
      const blocked = lease === null ? (key ?? keyBefore(name) ?? []) : []
      return { ...pair, lease, unreadable: { key, name: inUtf8(pair.key), why }, blocked }
    }
  }
}

/**
 * Returns the lease key at the beginning of a longer name. No node could write that key, since the name is treated as a
 * colliding lease.
 */
function keyBefore(name: string): LeaseKey | null {
  const [key] = /^\d+\.\d+\.\d+\.\d+-\d{1,2}(?:&[a-f0-9:]+-\d{1,3})?/.exec(name) ?? []
  return key === undefined ? null : parseSubnetKey(key)
}

/** Keys have one character per byte. */
function inUtf8(key: string): string {
  return Buffer.from(key, 'latin1').toString('utf8')
}

export class LeaseTable {
  readonly #keys: LeaseKeys
  readonly #known = new Map<string, KnownKey>()
  #revision = 0
  #clusterId = ''
  /** The leases of `#known`, kept in address order: an event causes no sort. */
  #leases: Lease[] = []
  readonly #unreadable = new Map<string, UnreadableEntry>()

  constructor(keys: LeaseKeys) {
    this.#keys = keys
  }

  /** Revision of the last listing or event, 0 before the first; all changes up to it are included. */
  get revision(): number {
    return this.#revision
  }

  get historyPoint(): HistoryPoint {
    const created = [...this.#known.values()].map(({ createRevision }) => createRevision).sort((a, b) => a - b)
    return { clusterId: this.#clusterId, revision: this.#revision, created }
  }

  /** A copy, in address order. */
  get leases(): readonly Lease[] {
    return [...this.#leases]
  }

  /** Keys whose content is not a lease. */
  get unreadable(): readonly UnreadableEntry[] {
    return [...this.#unreadable.values()]
  }

  get blocked(): Prefix[] {
    return [...this.#known.values()].flatMap(({ blocked }) => blocked)
  }

  /** Returns the known state of a key. */
  known(key: string): KnownKey | undefined {
    return this.#known.get(key)
  }

  /** Returns the key from which a lease of this table was read. */
  sourceOf(lease: Lease): KnownKey | undefined {
    return [...this.#known.values()].find((known) => known.lease === lease)
  }

  /** Reads everything again. Resolves with the evidence if the store was restored or replaced since, else with `null`. */
  async list(calls: EtcdCalls): Promise<string | null> {
    const listing = await readAll(calls, this.#keys.range)
    const listed = new Set(listing.pairs.map(({ key }) => key))
    const gone = [...this.#known.keys()].filter((key) => !listed.has(key))
    const restored = this.#revision === 0 ? null : await this.#evidenceOfRestore(listing, gone, calls)
    for (const key of restored === null ? gone : this.#known.keys()) this.#delete(key)
    for (const pair of listing.pairs) this.#put(pair)
    this.#leases = [...this.#known.values()].flatMap(({ lease }) => lease ?? []).sort(inAddressOrder)
    this.#revision = listing.revision
    this.#clusterId = listing.clusterId
    return restored
  }

  /** `gone`: the known keys that the listing lacks. */
  async #evidenceOfRestore(listing: RangeResponse, gone: readonly string[], calls: EtcdCalls): Promise<string | null> {
    const revision = this.#revision
    if (listing.clusterId !== this.#clusterId) return 'it has another cluster id'
    if (listing.revision < revision) return `its revision went back from ${revision} to ${listing.revision}`
    const otherHistory = `its keys at revision ${revision} are not those that this node has read`
    const isKnown = ({ key, modRevision, value }: KeyValue) => {
      const known = this.#known.get(key)
      return known?.modRevision === modRevision && known.value === value
    }
    if (listing.pairs.some((pair) => pair.modRevision <= revision && !isKnown(pair))) return otherHistory
    if (gone[0] === undefined) return null
    // A deleted key is still in the history. A compacted history proves nothing.
    const before = await calls.range({ from: gone[0], to: null, revision }).catch(() => null)
    return before === null || before.pairs.some(isKnown) ? null : otherHistory
  }

  /** Applies the events of a message. */
  apply({ events }: WatchMessage): void {
    for (const { type, pair } of events) {
      const old = this.#known.get(pair.key)?.lease ?? null
      if (type === 'put') this.#put(pair)
      else this.#delete(pair.key)
      replaceLease(this.#leases, old, this.#known.get(pair.key)?.lease ?? null)
      // Not the message's revision, which is ahead of its events while a watch catches up.
      this.#revision = pair.modRevision
    }
  }

  #put(pair: KeyValue): void {
    const known = this.#keys.read(pair, this.#known.get(pair.key))
    this.#known.set(pair.key, known)
    if (known.unreadable === null) this.#unreadable.delete(pair.key)
    else this.#unreadable.set(pair.key, known.unreadable)
  }

  #delete(key: string): void {
    this.#known.delete(key)
    this.#unreadable.delete(key)
  }
}

/** Starts again if the server compacts the revision of the first page meanwhile. */
async function readAll(calls: EtcdCalls, range: KeyRange): Promise<RangeResponse> {
  for (let listing = 1; ; listing++) {
    try {
      return await readPages(calls, range)
    } catch (error) {
      if (!(error instanceof CompactedError) || listing === MAX_LISTINGS) throw error
    }
  }
}

/** Reads all pages at the revision of the first. */
async function readPages(calls: EtcdCalls, range: KeyRange): Promise<RangeResponse> {
  const pairs: KeyValue[] = []
  let response = await calls.range({ ...range, limit: PAGE_KEYS })
  const { revision } = response
  for (;;) {
    pairs.push(...response.pairs)
    const last = response.pairs.at(-1)
    if (!response.more || last === undefined) return { ...response, pairs, revision }
    response = await calls.range({ from: `${last.key}\0`, to: range.to, limit: PAGE_KEYS, revision })
  }
}
