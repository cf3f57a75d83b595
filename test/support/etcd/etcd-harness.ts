// A real etcd under the compliance suite of lease stores: its time is the virtual clock's, and its connections can be cut.
// etcd ends leases when time passes; here they are revoked when the virtual clock says so.
import { type Log, silentLog } from '../../../src/base/log.ts'
import type { EtcdOptions } from '../../../src/config/etcd-options.ts'
import type { EtcdCalls } from '../../../src/daemon/store/etcd/calls.ts'
import { EtcdConnection } from '../../../src/daemon/store/etcd/connection.ts'
import { EtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { formatLeaseValue, formatSubnetKey } from '../../../src/model/lease/flannel-json.ts'
import { leaseKey } from '../../../src/model/lease/lease.ts'
import { VirtualClock } from '../host/virtual-clock.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { EtcdProxy } from './etcd-proxy.ts'
import type { EtcdServer } from './etcd-server.ts'
import type { StoreHarness } from './store-harness.ts'

export function etcdOptionsFor(endpoints: readonly string[], prefix: string): EtcdOptions {
  return { endpoints, prefix, keyFile: null, certFile: null, caFile: null, username: null, password: null }
}

/** A clock that also waits for the server at the end of an advance, for what is due at that time. */
class SettlingClock extends VirtualClock {
  readonly #settle: () => Promise<void>

  constructor(settle: () => Promise<void>) {
    super(undefined, settle)
    this.#settle = settle
  }

  override async advance(ms: number): Promise<void> {
    await super.advance(ms)
    await this.#settle()
  }
}

export class EtcdHarness implements StoreHarness {
  readonly clock: VirtualClock
  readonly prefix: string
  readonly proxy: EtcdProxy
  readonly server: EtcdServer
  readonly #open: EtcdCalls[] = []
  readonly #direct: EtcdCalls
  /** Boot time at which each granted lease ends. */
  readonly #ends = new Map<string, number>()
  readonly #random = seededRandom(1)
  /** Calls without an answer yet. */
  #pending = 0

  private constructor(server: EtcdServer, proxy: EtcdProxy, prefix: string) {
    this.server = server
    this.proxy = proxy
    this.prefix = prefix
    this.clock = new SettlingClock(async () => {
      await this.#expire()
      do {
        // A server that has not handled the requests yet looks quiet too, so one more request must be answered first.
        await this.#direct.range({ from: prefix, to: null }).catch(() => {})
        await proxy.quiet()
      } while (this.#pending > 0)
    })
    this.#direct = new EtcdConnection(etcdOptionsFor([server.url], prefix), silentLog)
  }

  static async make(server: EtcdServer, prefix: string): Promise<EtcdHarness> {
    return new EtcdHarness(server, await EtcdProxy.open(Number(new URL(server.url).port)), prefix)
  }

  /** A property, because tests destructure the harness. */
  readonly open = (log: Log = silentLog): EtcdStore => {
    const calls = this.#timed(new EtcdConnection(etcdOptionsFor([this.proxy.url], this.prefix), log))
    this.#open.push(calls)
    return new EtcdStore(etcdOptionsFor([this.proxy.url], this.prefix), calls, {
      clock: this.clock,
      log,
      random: this.#random,
    })
  }

  setConfig(text: string | null): void {
    if (text === null) this.server.ctl('del', `${this.prefix}/config`)
    else this.server.ctl('put', `${this.prefix}/config`, text)
  }

  put(lease: Parameters<StoreHarness['put']>[0]): void {
    this.server.ctl('put', this.#keyOf(formatSubnetKey(leaseKey(lease))), formatLeaseValue(lease.attributes))
  }

  remove(subnet: string): void {
    this.server.ctl('del', this.#keyOf(subnet))
  }

  setOutage(away: boolean): void {
    if (away) this.proxy.cut()
    else this.proxy.join()
  }

  close(): void {
    for (const calls of [...this.#open, this.#direct]) calls.close()
    this.proxy.cut()
  }

  #keyOf(subnet: string): string {
    return `${this.prefix}/subnets/${subnet.replace('/', '-')}`
  }

  /** Calls whose etcd leases follow the virtual clock, and which are counted while they are pending. */
  #timed(calls: EtcdCalls): EtcdCalls {
    const pending = async <T>(call: Promise<T>): Promise<T> => {
      this.#pending++
      return await call.finally(() => this.#pending--)
    }
    return {
      range: (request) => pending(calls.range(request)),
      commit: (change) => pending(calls.commit(change)),
      grant: async (ttlSeconds) => {
        const granted = await pending(calls.grant(ttlSeconds))
        this.#ends.set(granted.id, this.clock.bootMs() + granted.ttlSeconds * 1000)
        return granted
      },
      revoke: (id) => pending(calls.revoke(id)),
      isUnused: (id) => pending(calls.isUnused(id)),
      timeToLive: async (id) => {
        if ((await pending(calls.timeToLive(id))) === null) return null
        return ((this.#ends.get(id) ?? 0) - this.clock.bootMs()) / 1000
      },
      watch: (range, fromRevision, listener) => pending(calls.watch(range, fromRevision, listener)),
      hasV2Config: () => pending(calls.hasV2Config()),
      close: () => calls.close(),
    }
  }

  async #expire(): Promise<void> {
    for (const [id, endMs] of this.#ends) {
      if (endMs > this.clock.bootMs()) continue
      this.#ends.delete(id)
      await this.#direct.revoke(id).catch(() => {}) // revoked already
    }
  }
}
