// Decides whether a host or a token may make a call. docs/security.md has the table of rights.
//
// A call is decoded, checked and encoded again, and etcd gets only that encoding. So a field that this version does not know
// never reaches etcd, and the two cannot read one message differently.

import { LEASE_TTL_MS } from '../model/lease/allocations.ts'
import { formatLeaseValue, makeLease, parseLeaseValue, parseSubnetKey } from '../model/lease/flannel-json.ts'
import { isVacant } from '../model/lease/vacant-lease.ts'
import { type HostRights, MAX_VALUE_BYTES, type ReadableRange } from '../model/state/keeper-messages.ts'
import type { Account } from './client.ts'
import { decode, encode, Refusal } from './grpc.ts'

export interface Rights {
  readonly readable: readonly ReadableRange[]
  /** `null` for a token. */
  readonly host: HostRights | null
}

export interface CheckedCall {
  /** With its prefix. */
  readonly message: Buffer
  /** An estimate of the bytes by which the database or etcd's log grows; 0 for a read. */
  readonly storedBytes: number
  readonly account: Account
  /** The request on a stream of watches. */
  readonly watch?: WatchRequest
  /** The user of a login. */
  readonly user?: string
}

/** Conditions and operations of one transaction. A daemon needs ten. */
const MAX_OPERATIONS = 16
/** A lease and a name, with their conditions. etcd keeps up to 15,000 whole requests in its log, and in memory. */
const MAX_WRITE_BYTES = 2 * MAX_VALUE_BYTES + 4096
/** What a revision takes besides its key and its value. */
const REVISION_BYTES = 512
/** No compaction frees an etcd lease, so it counts as several revisions. */
const ETCD_LEASE_BYTES = 4096

// The fields of rpc.proto that decide. A message may lack any of them.

interface Keys {
  readonly key?: Buffer
  readonly range_end?: Buffer
}

interface Put extends Keys {
  value?: Buffer
  readonly ignore_value?: boolean
}

interface Operation {
  readonly request_range?: Keys
  readonly request_put?: Put
  readonly request_delete_range?: Keys
}

interface Transaction {
  readonly compare?: readonly Keys[]
  readonly success?: readonly Operation[]
  readonly failure?: readonly Operation[]
}

export interface WatchRequest {
  readonly create_request?: Keys & { readonly start_revision?: string; filters?: readonly number[] }
  readonly progress_request?: object
}

interface Login {
  readonly name?: string
  readonly password?: string
}

type Effect = Partial<Omit<CheckedCall, 'message'>>
type Check = (message: Uint8Array, rights: Rights) => CheckedCall

export const AUTHENTICATE = '/etcdserverpb.Auth/Authenticate'
export const WATCH = '/etcdserverpb.Watch/Watch'

/** All calls that nodes and flanneld need. `LeaseRevoke` is not one: it could delete the key of another host. */
const CHECKS: ReadonlyMap<string, Check> = new Map([
  [AUTHENTICATE, checking('AuthenticateRequest', checkLogin)],
  ['/etcdserverpb.KV/Range', checking('RangeRequest', checkRead)],
  ['/etcdserverpb.KV/Put', checking('PutRequest', checkPut)],
  ['/etcdserverpb.KV/DeleteRange', checking('DeleteRangeRequest', checkDelete)],
  ['/etcdserverpb.KV/Txn', checking('TxnRequest', checkTransaction)],
  ['/etcdserverpb.Lease/LeaseGrant', checking('LeaseGrantRequest', checkGrant)],
  ['/etcdserverpb.Lease/LeaseTimeToLive', checking('LeaseTimeToLiveRequest', checkTimeToLive)],
  [WATCH, checking('WatchRequest', checkWatch)],
])

/** @throws Refusal */
export function checkCall(path: string, message: Uint8Array, rights: Rights): CheckedCall {
  const check = CHECKS.get(path)
  if (check === undefined) throw denied('nodes do not need this call')
  return check(message, rights)
}

function checking<T extends object>(type: string, check: (request: T, rights: Rights) => Effect): Check {
  return (received, rights) => {
    const request = decode<T>(type, received)
    const { storedBytes = 0, account = 'own', ...effect } = check(request, rights)
    const message = encode(type, request)
    const loggedBytes = storedBytes > 0 ? message.length : 0
    if (loggedBytes > MAX_WRITE_BYTES) {
      throw new Refusal('exhausted', `the write has more than ${MAX_WRITE_BYTES / 1024} KiB`)
    }
    return { ...effect, account, message, storedBytes: Math.max(storedBytes, loggedBytes) }
  }
}

/** Clients recognise the refusal by etcd's words. */
function denied(why: string): Refusal {
  return new Refusal('denied', `etcdserver: permission denied: ${why}`)
}

export function failedLogin(): Refusal {
  return new Refusal('invalid', 'etcdserver: authentication failed, invalid user ID or password')
}

export function isMemberUser(user: string): boolean {
  return /^member-[0-9a-f]{16}$/.test(user)
}

/**
 * etcd checks the password, but a member with etcd 3.4 may have stored the empty one (etcd-io/etcd#11943). To bcrypt, any number of
 * zero bytes is that password too.
 */
function checkLogin({ name = '', password = '' }: Login, { host }: Rights): Effect {
  const isOwnUser = host === null ? /^token-[0-9a-f]{16}$/.test(name) : name === host.user || isMemberUser(name)
  if (!isOwnUser || !/^\w+$/.test(password)) throw failedLogin()
  return { user: name }
}

/** One character for each byte, so that texts compare as etcd compares keys. */
function textOf(key: Buffer | undefined): string {
  return key?.toString('latin1') ?? ''
}

function checkRead(keys: Keys, rights: Rights): Effect {
  const first = textOf(keys.key)
  const end = textOf(keys.range_end)
  // An end that is not above the key is empty, or is the zero byte that means all further keys.
  const isInside = ({ from, to }: ReadableRange): boolean => {
    if (to === null) return first === from && end === ''
    return from <= first && (end === '' ? first < to : first < end && end <= to)
  }
  if (!rights.readable.some(isInside)) throw denied('these keys are not those of the network')
  return { account: isOwnKey(keys, rights) ? 'own' : 'network' }
}

function isOwnKey(keys: Keys, { host }: Rights): boolean {
  const key = textOf(keys.key)
  return host !== null && textOf(keys.range_end) === '' && (host.leaseKeys.includes(key) || host.nameKeys.includes(key))
}

function ownKey(keys: Keys, rights: Rights): string {
  if (!isOwnKey(keys, rights)) throw denied('a host may write only its own lease and name')
  return textOf(keys.key)
}

function checkDelete(keys: Keys, rights: Rights): Effect {
  return { storedBytes: REVISION_BYTES + ownKey(keys, rights).length }
}

function checkPut(put: Put, rights: Rights): Effect {
  const key = ownKey(put, rights)
  // Such a write would store the old value again without paying for it.
  if (put.ignore_value) throw denied('a write must have its value')
  const value = put.value ?? Buffer.alloc(0)
  const isLease = rights.host!.leaseKeys.includes(key)
  put.value = isLease ? validLease(key, value, rights.host!) : value
  if (put.value.length > MAX_VALUE_BYTES) {
    throw new Refusal('exhausted', `the value has more than ${MAX_VALUE_BYTES / 1024} KiB`)
  }
  return { storedBytes: REVISION_BYTES + key.length + put.value.length }
}

/** Returns the lease as flanneld writes it. One lease that flanneld cannot read makes it drop all its peers. */
function validLease(key: string, value: Buffer, { needsIpv6Address }: HostRights): Buffer {
  try {
    const lease = makeLease(parseSubnetKey(key)!, parseLeaseValue(value.toString()), null, 0)
    const lacksAddress = lease.tunnels.some(({ family, publicAddress }) => family === 'ipv6' && publicAddress === null)
    if (needsIpv6Address && lacksAddress && !isVacant(lease)) throw new Error('it has no PublicIPv6')
    return Buffer.from(formatLeaseValue(lease.attributes))
  } catch (error) {
    throw new Refusal('invalid', `the value is not a valid lease: ${(error as Error).message}`)
  }
}

function checkTransaction({ compare = [], success = [], failure = [] }: Transaction, rights: Rights): Effect {
  const operations = [...success, ...failure]
  if (compare.length + operations.length > MAX_OPERATIONS) {
    throw new Refusal('exhausted', `the transaction has more than ${MAX_OPERATIONS} conditions and operations`)
  }
  // etcd reads all keys of a range for a condition too.
  const parts = [compare, ...[success, failure].map((branch) => branch.map(({ request_range }) => request_range))]
  if (parts.some((part) => part.filter((keys) => textOf(keys?.range_end) !== '').length > 1)) {
    throw new Refusal('exhausted', 'the conditions or a branch of the transaction read more than one range of keys')
  }
  const effects = [
    ...compare.map((keys) => checkRead(keys, rights)),
    ...operations.map((operation) => checkOperation(operation, rights)),
  ]
  return {
    storedBytes: effects.reduce((sum, { storedBytes = 0 }) => sum + storedBytes, 0),
    account: effects.some(({ account }) => account === 'network') ? 'network' : 'own',
  }
}

function checkOperation(operation: Operation, rights: Rights): Effect {
  if (operation.request_range) return checkRead(operation.request_range, rights)
  if (operation.request_put) return checkPut(operation.request_put, rights)
  if (operation.request_delete_range) return checkDelete(operation.request_delete_range, rights)
  throw denied('nodes do not need nested or empty operations')
}

function checkWatch(request: WatchRequest, rights: Rights): Effect {
  if (request.create_request === undefined) return { watch: request }
  const effect = checkRead(request.create_request, rights)
  // Such a watch makes the watches of other hosts miss events (etcd-io/etcd#20693).
  if (Number(request.create_request.start_revision) < 0) throw new Refusal('invalid', 'the revision is negative')
  // etcd applies each filter to each event while it holds the lock that all writes need.
  request.create_request.filters &&= [...new Set(request.create_request.filters)]
  return { ...effect, watch: request }
}

function checkGrant({ TTL = '0', ID = '0' }: { TTL?: string; ID?: string }, { host }: Rights): Effect {
  if (host === null) throw denied('a token may write nothing')
  if (ID !== '0' || Number(TTL) > LEASE_TTL_MS / 1000)
    throw denied('an etcd lease lasts a day, and etcd chooses its ID')
  return { storedBytes: ETCD_LEASE_BYTES }
}

function checkTimeToLive({ keys }: { keys?: boolean }): Effect {
  if (keys) throw denied('the keys of an etcd lease may be any keys')
  return {}
}
