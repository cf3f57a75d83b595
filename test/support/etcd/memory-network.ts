// The store of a network in memory, with the clock and the transport through which the set-up reaches it.
import type { Etcd3, IRangeRequest } from 'etcd3'
import { formatAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import { delay } from '../../../src/base/clock.ts'
import { silentLog } from '../../../src/base/log.ts'
import { FlagValues } from '../../../src/config/flag-values.ts'
import { invitedUser } from '../../../src/config/invited-user.ts'
import { type RunOptions, runOptions } from '../../../src/config/options.ts'
import { EtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { formatLeaseValue } from '../../../src/model/lease/flannel-json.ts'
import { type Lease, leaseKey } from '../../../src/model/lease/lease.ts'
import { withDeadline } from '../../../src/model/lease/lease-store.ts'
import { formatMemberEntry, MEMBER_KEY_PREFIX, type MemberEntry } from '../../../src/model/state/store-members.ts'
import { NETWORK_PREFIX, type StoreCalls } from '../../../src/setup/etcd/client.ts'
import { leaseKeyOf, newHostRecord, recordPut } from '../../../src/setup/logins/host-record.ts'
import type { SetupTools, Transport } from '../../../src/setup/setup-tools.ts'
import { RecordingReport } from '../host/recording-report.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { VirtualClock } from '../host/virtual-clock.ts'
import { StubEtcd } from './stub-etcd.ts'

export class MemoryNetwork implements SetupTools {
  readonly clock = new VirtualClock()
  readonly etcd = new StubEtcd(this.clock)
  readonly report = new RecordingReport()
  /** The time that a lease store needs for its login. */
  loginMs = 0
  /** The addresses that answer an echo request; `null` if this host may send none. */
  answering: readonly string[] | null = []

  readonly transport: Transport = {
    withCalls: (_, perform) => perform(this.etcd as StubEtcd & StoreCalls),
    withEtcd: (_, perform) => perform({ kv: { range: (request) => this.#range(request) } } as Etcd3),
    answersPing: async (address) => this.#answers(address),
    askAddresses: async (addresses) => new Map(this.answering && addresses.map((one) => [one, this.#answers(one)])),
    withStore: ({ etcd }, use, limitMs) => {
      const store = new EtcdStore(etcd, this.etcd, { clock: this.clock, log: silentLog, random: () => 0 })
      const using = delay(this.clock, this.loginMs).then(() => use(store))
      return withDeadline(this.clock, using, store.name, limitMs)
    },
  }

  constructor(config = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}') {
    this.etcd.put(`${NETWORK_PREFIX}/config`, config)
  }

  /** Returns the options of a node without state. */
  optionsOf(username: string | null = null): RunOptions {
    const options = runOptions(new FlagValues(new Map([['state-dir', [temporaryDirectory()]]]), {}))
    return { ...options, etcd: { ...options.etcd, username } }
  }

  putLease(lease: Lease): void {
    this.etcd.put(leaseKeyOf(leaseKey(lease)), formatLeaseValue(lease.attributes))
  }

  deleteLease(lease: Lease): void {
    this.etcd.delete(leaseKeyOf(leaseKey(lease)))
  }

  /** Resolves with the value of the lease's key; with `undefined` if it is free. */
  async valueOf(lease: Lease): Promise<string | undefined> {
    return (await this.etcd.range({ from: leaseKeyOf(leaseKey(lease)), to: null })).pairs[0]?.value
  }

  /** Writes the record and the lease of a host with its own login. Returns its user. */
  admit(name: string, lease: Lease, isUnnamed = false, hostKey: string | null = 'key'): string {
    const record = newHostRecord({ name, subnets: leaseKey(lease), nonce: 'nonce', key: hostKey, isUnnamed })
    const { key, value } = recordPut(record)
    this.etcd.put(key, value)
    this.putLease(lease)
    return invitedUser(record)
  }

  /** Publishes the member of host 1 to 9. Returns the ID of its key. */
  putMember(host: number, more: Partial<MemberEntry> = {}): string {
    const usual = { url: `https://192.0.2.${host}:2479`, keyId: String(host).repeat(16), isFirst: host === 1 }
    const entry = { ...usual, isLearner: false, ...more }
    this.etcd.put(MEMBER_KEY_PREFIX + host, formatMemberEntry(entry))
    return entry.keyId!
  }

  #answers(address: UnderlayAddress): boolean {
    return this.answering?.includes(formatAddress(address)) === true
  }

  /** The set-up reads keys through etcd3 too. Its calls on users and members need a real etcd. */
  async #range({ key, range_end: end, sort_target }: IRangeRequest) {
    const { pairs } = await this.etcd.range({ from: String(key), to: end === undefined ? null : String(end) })
    const sorted = sort_target === 'Mod' ? pairs.toSorted((a, b) => b.modRevision - a.modRevision) : pairs
    const kvs = sorted.map((pair) => ({ key: Buffer.from(pair.key), value: Buffer.from(pair.value) }))
    return { header: { member_id: '1' }, kvs }
  }
}
