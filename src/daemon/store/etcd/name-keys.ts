// The names of hosts in etcd: `<prefix>/names/<public address>`, outside the keys that flanneld reads. A name is written in the
// transaction of its lease and has the same etcd lease. A role without rights on these keys costs the names and nothing else.
import { parseIpAddress, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { isHostName } from '../../../base/host-name.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { keyUnder } from '../../../config/etcd-options.ts'
import { identityInWords, type Lease } from '../../../model/lease/lease.ts'
import type { HostNames, LeaseNews, StoreOptions } from '../../../model/lease/lease-store.ts'
import { type Change, type ChangeAnswer, type EtcdCalls, inBytes, type KeyRange, keysUnder } from './calls.ts'

/**
 * Each of n nodes lists n names, so the pause between two listings is this many milliseconds times n²: etcd then reads at most
 * 5000 names a second, in a network of any size.
 */
const REST_PER_PAIR_MS = 0.2
const RETRY_MS = 30_000
/** Most names of a listing; above the subnets of any network that a daemon can serve. */
const MAX_NAMES = 100_000

export class NameKeys {
  readonly #calls: EtcdCalls
  readonly #options: StoreOptions
  readonly #prefix: string
  readonly #range: KeyRange
  readonly #loop: Reconciler
  #names: HostNames = new Map()
  #mayWrite = true
  #nextListingMs = Number.NEGATIVE_INFINITY

  constructor(prefix: string, calls: EtcdCalls, options: StoreOptions) {
    this.#calls = calls
    this.#options = options
    this.#prefix = keyUnder(prefix, 'names/')
    this.#range = keysUnder(inBytes(this.#prefix))
    const { clock } = options
    this.#loop = new Reconciler({ clock, check: () => this.#list(), intervalMs: Number.POSITIVE_INFINITY })
  }

  get names(): HostNames {
    return this.#names
  }

  /** Passes the news of a watch on, and lists the names in the background after each change of the leases. */
  async *following(news: AsyncIterable<LeaseNews>): AsyncGenerator<LeaseNews> {
    let known: number | null = null
    for await (const item of news) {
      const revision = item.type === 'snapshot' ? item.revision : null
      if (revision !== null && revision !== known) this.#loop.kick()
      known = revision
      yield item
    }
  }

  /** Commits a change that writes or deletes the own lease, and does the same with the name. */
  async commit(change: Change, own: Lease): Promise<ChangeAnswer> {
    const { hostName: value, log } = this.#options
    if (!value || !this.#mayWrite) return this.#calls.commit(change)
    const key = this.#range.from + identityInWords(own.attributes)
    const { puts = [], deletes = [] } = change
    const named = puts[0] ? { puts: [...puts, { ...puts[0], key, value }] } : { deletes: [...deletes, key] }
    try {
      return await this.#calls.commit({ ...change, ...named })
    } catch (error) {
      if (!isRefusal(error)) throw error
      const answer = await this.#calls.commit(change)
      this.#mayWrite = false
      log.info('name-unpublished', `peers do not see the name of this host: grant read and write on ${this.#prefix}`)
      return answer
    }
  }

  close(): void {
    void this.#loop.stop()
  }

  async #list(): Promise<CheckResult> {
    const { clock, log } = this.#options
    const waitMs = this.#nextListingMs - clock.bootMs()
    if (waitMs > 0) return { retryInMs: waitMs }
    try {
      const { pairs } = await this.#calls.range({ ...this.#range, limit: MAX_NAMES, isOptional: true })
      const names = new Map<UnderlayAddress, string>()
      for (const { key, value } of pairs) {
        const address = parseIpAddress(key.slice(this.#range.from.length))
        if (address !== null && isHostName(value)) names.set(address, value)
      }
      this.#names = names
      this.#nextListingMs = clock.bootMs() + REST_PER_PAIR_MS * names.size ** 2
      return 'in-sync'
    } catch (error) {
      log.debug('names-unread', `cannot read the names of peers: ${inOneLine(error)}`)
      if (isRefusal(error)) this.close()
      return { retryInMs: RETRY_MS }
    }
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof FlanneletteError && error.code === 'store-refused'
}
