// Copies a network from etcd's v2 key space to that of v3, where keys and values are the same. A key is written only if
// it is empty, and a lease only if no lease of v3 has its subnet or its node.
import type { Clock } from '../../../base/clock.ts'
import { FlanneletteError, withRemedy } from '../../../base/errors.ts'
import { checkNetworkConfig } from '../../../config/check-network-config.ts'
import { type EtcdOptions, keyUnder } from '../../../config/etcd-options.ts'
import { collide } from '../../../model/lease/diff.ts'
import { holderOf, type Lease, leaseKey, nameOf, sameHolder } from '../../../model/lease/lease.ts'
import { type EtcdCalls, inBytes, type KeyRange } from './calls.ts'
import { LeaseKeys, LeaseTable } from './lease-table.ts'
import type { V2Key } from './v2-keys.ts'

/**
 * `copy`: planned. `present`: v3 has it. `conflict`: v3 has something else in its place. `skip`: not a lease, or expired.
 */
export type CopyState = 'copy' | 'copied' | 'present' | 'conflict' | 'skip'

export interface KeyCopy {
  /** The key in v3. */
  readonly key: string
  readonly value: string
  /** Public address of the node of a lease; `null` for other keys. */
  readonly holder: string | null
  /** Seconds that the key had left when it was read; `null` if it never expires. */
  readonly ttlSeconds: number | null
  readonly state: CopyState
  /** Reason of a conflict or a skip; of a config also why a node would not start with it. Else empty. */
  readonly why: string
  /** The keys that must be empty at the instant of the write. */
  readonly empty: KeyRange
}

export interface MigrationPlan {
  /** The config is the last: a daemon that waits for it must find its lease at once. */
  readonly copies: readonly KeyCopy[]
  /** Boot time at which v2 was read, milliseconds. */
  readonly readAtMs: number
}

export interface MigrationOptions {
  readonly etcd: Pick<EtcdOptions, 'prefix'>
  readonly readV2: (name: string) => Promise<readonly V2Key[]>
  readonly v3: EtcdCalls
  readonly clock: Clock
}

type Verdict = Pick<KeyCopy, 'state' | 'why'>

const COPY: Verdict = { state: 'copy', why: '' }
const PRESENT: Verdict = { state: 'present', why: '' }
const conflict = (why: string): Verdict => ({ state: 'conflict', why })

/** Reads both key spaces. @throws FlanneletteError `config-missing` if v2 has no network there, and of the store */
export async function planMigration({ etcd: { prefix }, readV2, v3, clock }: MigrationOptions): Promise<MigrationPlan> {
  const configKey = keyUnder(prefix, 'config')
  const config = (await readV2('config')).find(({ name }) => name === 'config')
  if (config === undefined) {
    const message = `there is no network config at ${configKey} in etcd's v2 API`
    throw new FlanneletteError('config-missing', message, {
      remedy: 'Set --etcd-prefix to the prefix that your flanneld uses.',
    })
  }
  const subnets = await readV2('subnets')
  const readAtMs = clock.bootMs()

  const keys = new LeaseKeys(inBytes(prefix), clock)
  const table = new LeaseTable(keys)
  await table.list(v3)
  const leases = subnets
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
    .map((entry) => planLease(keyUnder(prefix, `subnets/${entry.name}`), entry, keys, table))

  const empty = { from: inBytes(configKey), to: null }
  const [stored] = (await v3.range(empty)).pairs
  const { value, ttlSeconds } = config
  const isSame = stored?.value.trim() === value.trim()
  const own: Verdict = { state: stored === undefined ? 'copy' : 'present', why: objectionTo(value) }
  const verdict = stored === undefined || isSame ? own : conflict('v3 has another network config')
  return { copies: [...leases, { key: configKey, value, holder: null, ttlSeconds, empty, ...verdict }], readAtMs }
}

/** Such a config is copied all the same: a later flanneld may run it. */
function objectionTo(config: string): string {
  const error = checkNetworkConfig(config).findings.find(({ severity }) => severity === 'error')
  if (error === undefined) return ''
  return `no node of flannelette starts with it: ${withRemedy(error.message, error.remedy)}`
}

function planLease(key: string, { value, ttlSeconds }: V2Key, keys: LeaseKeys, table: LeaseTable): KeyCopy {
  const from = inBytes(key)
  const pair = { key: from, value, createRevision: 0, modRevision: 0, version: 0, leaseId: null }
  const { lease, unreadable } = keys.read(pair)
  const entry = { key, value, ttlSeconds }
  if (lease === null) return { ...entry, holder: null, empty: { from, to: null }, state: 'skip', why: unreadable!.why }
  const verdict = evaluate(lease, table.leases, table.known(from) !== undefined)
  return { ...entry, holder: holderOf(lease), empty: keys.rivalsOf(leaseKey(lease)), ...verdict }
}

function evaluate(lease: Lease, stored: readonly Lease[], isKeyTaken: boolean): Verdict {
  const rivals = stored.filter((other) => collide(other, leaseKey(lease)))
  const foreign = rivals.find((other) => !sameHolder(other, lease))
  if (foreign !== undefined) return conflict(`in v3, ${holderOf(foreign)} holds ${nameOf(foreign)}`)
  if (rivals.length > 0) return PRESENT
  if (isKeyTaken) return conflict('in v3, the key holds something that is not a lease')
  const moved = stored.find((other) => sameHolder(other, lease))
  return moved === undefined ? COPY : conflict(`in v3, this node holds ${nameOf(moved)}`)
}

/** Writes the planned keys in order, and returns all keys with their outcome. @throws FlanneletteError of the store */
export async function runMigration(plan: MigrationPlan, options: MigrationOptions): Promise<KeyCopy[]> {
  const outcomes: KeyCopy[] = []
  for (const copy of plan.copies) {
    const elapsedSeconds = Math.floor((options.clock.bootMs() - plan.readAtMs) / 1000)
    outcomes.push(copy.state === 'copy' ? { ...copy, ...(await write(copy, elapsedSeconds, options.v3)) } : copy)
  }
  return outcomes
}

async function write(copy: KeyCopy, elapsedSeconds: number, v3: EtcdCalls): Promise<Verdict> {
  const { value, ttlSeconds, empty } = copy
  if (ttlSeconds !== null && ttlSeconds <= elapsedSeconds) return { state: 'skip', why: 'it has expired' }
  const leaseId = ttlSeconds === null ? null : (await v3.grant(ttlSeconds - elapsedSeconds)).id
  const put = { key: inBytes(copy.key), value, leaseId }
  const { done, pairs } = await v3.commit({ when: [{ ...empty, version: 0 }], puts: [put], readOtherwise: empty })
  // After a first attempt without a response the second one fails, and finds what the first has written.
  if (done || pairs.some((pair) => pair.key === put.key && pair.value === value && pair.leaseId === leaseId)) {
    return { state: 'copied', why: copy.why }
  }
  if (leaseId !== null) await v3.revoke(leaseId)
  return conflict('another program has just written it in v3')
}
