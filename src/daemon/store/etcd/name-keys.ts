// The names of hosts in etcd, outside the keys that flanneld reads. `<prefix>/names/<lease key>` has the record of the holder.
// It is written in the transaction of its lease, and has the same etcd lease. A role without rights on these keys loses no lease
// by that. Other keys below that prefix are skipped.
import { isDeepStrictEqual } from 'node:util'
import { formatPrefix } from '../../../../dataplane/index.ts'
import { inOneLine } from '../../../base/errors.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { keyUnder } from '../../../config/etcd-options.ts'
import type { ConfigOutcome } from '../../../model/lease/config-outcome.ts'
import { formatSubnetKey, parseSubnetKey } from '../../../model/lease/flannel-json.ts'
import {
  DEPARTED_HOLDER,
  formatHolder,
  type Holder,
  type HostNames,
  holderOfLease,
  holdingKey,
  parseHolder,
} from '../../../model/lease/holder.ts'
import { identityInWords, type Lease, type LeaseKey, leaseKey } from '../../../model/lease/lease.ts'
import type { HolderState, LeaseNews, StoreOptions } from '../../../model/lease/lease-store.ts'
import { type LastingHolder, recallNames } from '../../../model/state/lasting-holders.ts'
import type { KnownMembers } from '../../../model/state/store-members.ts'
import {
  type Change,
  type ChangeResponse,
  type EtcdCalls,
  inBytes,
  type KeyRange,
  type KeyValue,
  keysUnder,
} from './calls.ts'
import { isRefusal } from './failure.ts'
import { answerQuestions, askHolder, type ResponderOptions, restoreRecord } from './holder-question.ts'

/**
 * Each of n nodes lists all k keys, so the pause between two listings is this many milliseconds times n·k: etcd then reads at
 * most 5000 keys a second, in a network of any size.
 */
const REST_PER_PAIR_MS = 0.2
const RETRY_MS = 30_000
const OUTCOME_RETRY_MS = 2000
/** Most keys of a listing; above two for each subnet of any network that a daemon can serve. */
const MAX_KEYS = 200_000

/** The key of the record of a lease's holder. */
export function holderKey(prefix: string, subnets: LeaseKey): string {
  return keyUnder(prefix, `names/${formatSubnetKey(subnets)}`)
}

export class NameKeys {
  readonly #calls: EtcdCalls
  readonly #options: StoreOptions
  readonly #prefix: string
  readonly #range: KeyRange
  readonly #leasePrefix: string
  readonly #isInvited: boolean
  readonly #known: KnownMembers | undefined
  readonly #loop: Reconciler
  readonly #outcomeLoop: Reconciler
  #outcome: ConfigOutcome | undefined
  /** `null` while this process does not watch the leases for its node. */
  #responder: ResponderOptions | null = null
  #names: HostNames
  #mayWrite = true
  /** The address in the last lease that this process has written. */
  #writtenAddress: string | null = null
  #nextListingMs = Number.NEGATIVE_INFINITY

  /**
   * @param isInvited true if the user may write only one lease and its record
   * @param known where a daemon of `init` remembers the holders of leases that do not expire. Their names count until the
   * first listing, so that a boot without the store finds the hub.
   */
  constructor(prefix: string, calls: EtcdCalls, options: StoreOptions, isInvited = false, known?: KnownMembers) {
    this.#known = known
    this.#names = recallNames(known?.read().lasting ?? [])
    this.#calls = calls
    this.#options = options
    this.#isInvited = isInvited
    this.#prefix = keyUnder(prefix, 'names/')
    this.#range = keysUnder(inBytes(this.#prefix))
    this.#leasePrefix = inBytes(keyUnder(prefix, 'subnets/'))
    const { clock } = options
    this.#loop = new Reconciler({ clock, check: () => this.#refresh(), intervalMs: Number.POSITIVE_INFINITY })
    const check = () => this.#writeOutcome()
    this.#outcomeLoop = new Reconciler({ clock, check, intervalMs: Number.POSITIVE_INFINITY })
  }

  get names(): HostNames {
    return this.#names
  }

  /**
   * Passes the news of a watch on, and lists the names in the background after each change of the leases. While the watch of a
   * node with the lease `own` lasts, the node answers the question whether it runs.
   */
  async *following(news: AsyncIterable<LeaseNews>, own?: Lease): AsyncGenerator<LeaseNews> {
    const ended = new AbortController()
    let known: number | null = null
    let isAnswering = false
    try {
      for await (const item of news) {
        const revision = item.type === 'snapshot' ? item.revision : null
        if (revision !== null && revision !== known) this.#loop.kick()
        if (revision !== null && own !== undefined && !isAnswering) {
          isAnswering = true
          void this.#response(own, ended.signal)
        }
        known = revision
        yield item
      }
    } finally {
      ended.abort()
    }
  }

  /** Commits a change that writes or deletes the own lease, and does the same with the record of its holder. */
  async commit(change: Change, own: Lease): Promise<ChangeResponse> {
    const { hostName, log } = this.#options
    if (hostName === undefined || !this.#mayWrite) return this.#calls.commit(change)
    let response: ChangeResponse
    try {
      response = await this.#calls.commit(this.#withRecord(change, own))
    } catch (error) {
      if (!isRefusal(error)) throw error
      response = await this.#calls.commit(change)
      this.#mayWrite = false
      log.info('name-unpublished', `peers do not see the name of this host: grant read and write on ${this.#prefix}`)
      return response
    }
    if (response.done) this.#writtenAddress = identityInWords(own.attributes)
    return response
  }

  /** See `LeaseStore.readHolder`. */
  async readHolder(lease: Lease): Promise<Holder | null> {
    return (await this.#readRecord(lease))?.holder ?? null
  }

  /** Resolves with whether the holder of the subnet has yet to join. `lease` may have the holder's new address. */
  async isAwaited(lease: Lease): Promise<boolean> {
    const pair = await this.#readPair(lease)
    return pair !== undefined && pair.modRevision >= lease.revision && parseHolder(pair.value)?.awaited !== undefined
  }

  /** See `LeaseStore.recordDeparture`. @param modRevision that of the vacant lease; 0 if the lease is gone */
  async recordDeparture(subnets: LeaseKey, modRevision: number): Promise<void> {
    const key = formatSubnetKey(subnets)
    const lease = { from: this.#leasePrefix + key, to: null }
    const puts = [{ key: this.#range.from + key, value: DEPARTED_HOLDER, leaseId: null }]
    await this.#calls.commit({ when: [{ ...lease, modRevision }], puts, readOtherwise: lease })
  }

  /** See `LeaseStore.askHolder`. */
  async askHolder(lease: Lease, signal: AbortSignal): Promise<HolderState> {
    const record = await this.#readRecord(lease)
    // An awaited host may run with another store.
    if (record === null || record.holder.awaited !== undefined) return 'unknown'
    return askHolder(record.pair, record.holder, { calls: this.#calls, clock: this.#options.clock, signal })
  }

  /** Lists the names now. @throws FlanneletteError of the store */
  async readNames(): Promise<HostNames> {
    const { pairs } = await this.#calls.range({ ...this.#range, limit: MAX_KEYS })
    return this.#namesIn(pairs)
  }

  /** See `LeaseStore.publishOutcome`. */
  publishOutcome(outcome: ConfigOutcome): void {
    if (isDeepStrictEqual(outcome, this.#outcome)) return
    this.#outcome = outcome
    this.#outcomeLoop.kick()
  }

  close(): void {
    void this.#loop.stop()
    void this.#outcomeLoop.stop()
  }

  #recordKey(lease: Lease): string {
    return this.#range.from + formatSubnetKey(leaseKey(lease))
  }

  #ownHolder(address: string): Holder {
    const { hostName = null, machine = null, appliesConfig, keepsFirewall } = this.#options
    return {
      address,
      name: hostName,
      machine,
      isInvited: this.#isInvited,
      isAsked: false,
      ...(appliesConfig && { appliesConfig }),
      ...(keepsFirewall && { keepsFirewall }),
      ...(this.#outcome && { outcome: this.#outcome }),
    }
  }

  #withRecord(change: Change, own: Lease): Change {
    const { puts = [], deletes = [] } = change
    const deletedRecords = deletes.map((key) => this.#range.from + key.slice(this.#leasePrefix.length))
    const withDeletes = { ...change, deletes: [...deletes, ...deletedRecords] }
    const [lease] = puts
    if (lease === undefined) return withDeletes
    const value = formatHolder(this.#ownHolder(identityInWords(own.attributes)))
    return { ...withDeletes, puts: [...puts, { key: this.#recordKey(own), value, leaseId: lease.leaseId }] }
  }

  async #readPair(lease: Lease): Promise<KeyValue | undefined> {
    try {
      return (await this.#calls.range({ from: this.#recordKey(lease), to: null })).pairs[0]
    } catch (error) {
      if (!isRefusal(error)) throw error
      return undefined // the role has no rights on the names
    }
  }

  async #readRecord(lease: Lease): Promise<{ readonly pair: KeyValue; readonly holder: Holder } | null> {
    const pair = await this.#readPair(lease)
    if (pair === undefined) return null
    const holder = holderOfLease(lease, pair)
    return holder === null ? null : { pair, holder }
  }

  async #response(own: Lease, signal: AbortSignal): Promise<void> {
    if (!this.#mayWrite) return
    const keys = { leaseKey: this.#leasePrefix + formatSubnetKey(leaseKey(own)), nameKey: this.#recordKey(own) }
    const holder = () => this.#ownHolder(this.#writtenAddress ?? identityInWords(own.attributes))
    const responder = { ...this.#options, ...keys, calls: this.#calls, holder }
    this.#responder = responder
    this.#outcomeLoop.kick()
    await answerQuestions(responder, signal)
    if (this.#responder === responder) this.#responder = null
  }

  async #writeOutcome(): Promise<CheckResult> {
    // A start says so only with the write of its lease: during a takeover the other daemon still runs the config.
    if (this.#responder === null || !this.#outcome?.running) return 'in-sync'
    try {
      await restoreRecord(this.#responder, true)
      return 'in-sync'
    } catch (error) {
      this.#options.log.debug('outcome-unpublished', `cannot publish the config of this node: ${inOneLine(error)}`)
      return isRefusal(error) ? 'in-sync' : { retryInMs: OUTCOME_RETRY_MS }
    }
  }

  async #refresh(): Promise<CheckResult> {
    const { clock, log } = this.#options
    const waitMs = this.#nextListingMs - clock.bootMs()
    if (waitMs > 0) return { retryInMs: waitMs }
    try {
      const { pairs } = await this.#calls.range({ ...this.#range, limit: MAX_KEYS, isOptional: true })
      this.#names = this.#namesIn(pairs)
      this.#nextListingMs = clock.bootMs() + REST_PER_PAIR_MS * this.#names.size * pairs.length
      this.#known?.write({ lasting: this.#lastingHoldersIn(pairs) })
      return 'in-sync'
    } catch (error) {
      log.debug('names-unread', `cannot read the names of peers: ${inOneLine(error)}`)
      if (isRefusal(error)) void this.#loop.stop()
      return { retryInMs: RETRY_MS }
    }
  }

  /** A record has the etcd lease of its lease. */
  #lastingHoldersIn(pairs: readonly KeyValue[]): LastingHolder[] {
    return pairs.flatMap(({ key, value, leaseId }) => {
      if (leaseId !== null) return []
      const subnets = parseSubnetKey(key.slice(this.#range.from.length))
      const holder = parseHolder(value)
      if (subnets === null || holder === null) return []
      return { subnet: formatPrefix(subnets[0]), address: holder.address, name: holder.name }
    })
  }

  #namesIn(pairs: readonly KeyValue[]): HostNames {
    const names = new Map<string, string>()
    for (const { key, value } of pairs) {
      const subnets = parseSubnetKey(key.slice(this.#range.from.length))
      const holder = parseHolder(value)
      if (subnets === null || !holder?.name || holder.awaited !== undefined) continue
      names.set(holdingKey(formatPrefix(subnets[0]), holder.address), holder.name)
    }
    return names
  }
}
