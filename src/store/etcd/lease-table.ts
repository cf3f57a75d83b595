// All leases of the store at one revision: listed page by page, then updated by events. A key that cannot be read does
// not affect other keys: it is warned about once, and the last good content of that key stays valid until the key is
// deleted.
import type { Prefix } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { sanitize } from '../../base/text.ts'
import { LEASE_TTL_MS } from '../../lease/allocations.ts'
import { inAddressOrder, replaceLease } from '../../lease/diff.ts'
import { formatSubnetKey, makeLease, parseLeaseValue, parseSubnetKey } from '../../lease/flannel-json.ts'
import type { Lease, LeaseKey } from '../../lease/lease.ts'
import type { UnreadableEntry } from '../../lease/lease-store.ts'
import { CompactedError, type EtcdCalls, type KeyRange, type KeyValue, keysUnder, type WatchMessage } from './calls.ts'

/** Number of keys per page of a listing. */
const PAGE_KEYS = 1000
/** Number of listings that are started again because the server compacted the revision of the first page meanwhile. */
const MAX_LISTINGS = 3
/** Most characters of a key in a log line. */
const MOST_OF_NAME = 200

/** The known state of one key. */
export interface KnownKey {
  /** `null`: the key never contained a readable lease. */
  readonly lease: Lease | null
  readonly modRevision: number
  /** The etcd lease of the key, `null` for none. */
  readonly leaseId: string | null
  /** Why the present content is not a lease, `null` if it is a lease. */
  readonly unreadable: UnreadableEntry | null
  /** Subnets that the key claims although the node that holds them is unknown. */
  readonly blocked: readonly Prefix[]
}

/** Keys of leases and their content. One instance for each store: a warning about a key is written once. */
export class LeaseKeys {
  /** All keys of leases. */
  readonly range: KeyRange
  readonly #clock: Clock
  readonly #log: Log
  /** Keys that were warned about, with the reason. */
  readonly #warned = new Map<string, string>()

  /** `prefix` as in EtcdOptions, one character a byte. */
  constructor(prefix: string, clock: Clock, log: Log) {
    this.range = keysUnder(`${prefix}/subnets/`)
    this.#clock = clock
    this.#log = log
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
      this.#warned.delete(pair.key)
      const expiresAtMs = leaseId === null ? null : this.#clock.wallMs() + LEASE_TTL_MS
      const lease = makeLease(key, attributes, expiresAtMs, modRevision)
      return { lease, modRevision, leaseId, unreadable: null, blocked: [] }
    } catch (error) {
      const lease = before?.lease ?? null
      const why = (error as Error).message
      this.#warn(pair.key, why, lease !== null)
      const blocked = lease === null ? (key ?? keyBefore(name) ?? []) : []
      return { lease, modRevision, leaseId, unreadable: { key, name: inUtf8(pair.key), why }, blocked }
    }
  }

  /** The key is gone; a later warning about it is written again. */
  forget(key: string): void {
    this.#warned.delete(key)
  }

  #warn(key: string, why: string, isKept: boolean): void {
    if (this.#warned.get(key) === why) return
    this.#warned.set(key, why)
    const consequence = isKept ? 'its last good content stays valid' : 'it is ignored'
    const name = sanitize(inUtf8(key), MOST_OF_NAME)
    this.#log.warn('lease-unreadable', `lease ${name} cannot be read, ${consequence}: ${why}`)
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
  /** The leases of `#known`, kept in address order: an event causes no sort. */
  #leases: Lease[] = []
  readonly #unreadable = new Map<string, UnreadableEntry>()

  constructor(keys: LeaseKeys) {
    this.#keys = keys
  }

  /** Revision of the last listing or message; all changes up to it are included. */
  get revision(): number {
    return this.#revision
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

  /** Reads everything again, all pages at the revision of the first. */
  async list(calls: EtcdCalls): Promise<void> {
    for (let listing = 1; ; listing++) {
      try {
        const { pairs, revision } = await readAll(calls, this.#keys.range)
        const listed = new Set(pairs.map(({ key }) => key))
        for (const key of this.#known.keys()) if (!listed.has(key)) this.#delete(key)
        for (const pair of pairs) this.#put(pair)
        this.#leases = [...this.#known.values()].flatMap(({ lease }) => lease ?? []).sort(inAddressOrder)
        this.#revision = revision
        return
      } catch (error) {
        if (!(error instanceof CompactedError) || listing === MAX_LISTINGS) throw error
      }
    }
  }

  /** Applies the events of a message. Returns true if it had any. */
  apply({ events }: WatchMessage): boolean {
    for (const { type, pair } of events) {
      const old = this.#known.get(pair.key)?.lease ?? null
      if (type === 'put') this.#put(pair)
      else this.#delete(pair.key)
      replaceLease(this.#leases, old, this.#known.get(pair.key)?.lease ?? null)
    }
    const last = events.at(-1)
    if (last === undefined) return false
    // Not the message's own revision: a watch that is catching up reports a revision ahead of the events it has
    // delivered.
    this.reach(last.pair.modRevision)
    return true
  }

  /** Records that no change up to that revision is missing here. */
  reach(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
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
    this.#keys.forget(key)
  }
}

async function readAll(calls: EtcdCalls, range: KeyRange): Promise<{ pairs: KeyValue[]; revision: number }> {
  const pairs: KeyValue[] = []
  let answer = await calls.range({ ...range, limit: PAGE_KEYS })
  const { revision } = answer
  for (;;) {
    pairs.push(...answer.pairs)
    const last = answer.pairs.at(-1)
    if (!answer.more || last === undefined) return { pairs, revision }
    answer = await calls.range({ from: `${last.key}\0`, to: range.to, limit: PAGE_KEYS, revision })
  }
}
