// The table of rights in docs/security.md.
import { expect, test } from 'vitest'
import { Refusal } from '../../../src/gate/grpc.ts'
import { checkCall, type Rights } from '../../../src/gate/rights.ts'
import { bytesOf, type Fields, fieldsOf, METHODS, method, NODE_METHODS } from '../../support/gate/etcd-api.ts'
import {
  HOST,
  HOST_USER,
  LEASE_VALUE,
  NETWORK,
  OTHER_LEASE,
  OWN_LEASE,
  OWN_NAME,
  TOKEN,
} from '../../support/gate/rights.ts'

const MEMBER_USER = 'member-0123456789abcdef'
const TOKEN_USER = 'token-0123456789abcdef'
const CONFIG = `${NETWORK}/config`
const SECRET = '/other'

const keys = (key: string, end = '') => ({ key: Buffer.from(key), range_end: Buffer.from(end) })
const put = (key: string, value = LEASE_VALUE) => ({ key: Buffer.from(key), value: Buffer.from(value) })
const login = (name: string, password = '0f'.repeat(16)) => ({ name, password })

function check(name: string, fields: Fields, rights = HOST) {
  const { path, request } = method(name)
  return checkCall(path, bytesOf(request, fields), rights)
}

function outcomeOf(call: () => unknown): string {
  try {
    call()
    return 'ok'
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    return error.kind
  }
}

const READS: [what: string, keys: Fields, outcome: string][] = [
  ['the config', keys(CONFIG), 'ok'],
  ['the lease of another host', keys(OTHER_LEASE), 'ok'],
  ['all leases, as flanneld', keys(`${NETWORK}/subnets`, `${NETWORK}/subnett`), 'ok'],
  ['all names', keys(`${NETWORK}/names/`, `${NETWORK}/names0`), 'ok'],
  ['the records of the hosts', keys('/flannelette/hosts/', '/flannelette/hosts0'), 'ok'],
  ['a key of another program', keys(SECRET), 'denied'],
  ['the record of a token', keys('/flannelette/tokens/a'), 'denied'],
  ['a key that begins as the config', keys(`${CONFIG}x`), 'denied'],
  ['a range from the config', keys(CONFIG, `${NETWORK}/subnett`), 'denied'],
  ['the key at the end of a range', keys(`${NETWORK}/subnett`), 'denied'],
  ['one key more than the leases', keys(OWN_LEASE, `${NETWORK}/subnett\0`), 'denied'],
  ['an open range', keys(OWN_LEASE, '\0'), 'denied'],
  ['all keys', keys('\0', '\0'), 'denied'],
  ['no key', {}, 'denied'],
]

test.each(READS)('every form of a read of %s has one outcome', (_, range, outcome) => {
  const forms: [string, Fields][] = [
    ['Range', range],
    ['Watch', { create_request: range }],
    ['Txn', { compare: [range] }],
    ['Txn', { success: [{ request_range: range }] }],
    ['Txn', { failure: [{ request_range: range }] }],
  ]
  for (const rights of [HOST, TOKEN]) {
    for (const [name, fields] of forms) expect(outcomeOf(() => check(name, fields, rights))).toBe(outcome)
  }
})

const WRITES: [what: string, method: 'Put' | 'DeleteRange', fields: Fields, outcome: string][] = [
  ['its lease', 'Put', put(OWN_LEASE), 'ok'],
  ['its name', 'Put', put(OWN_NAME, 'a'), 'ok'],
  ['no lease', 'DeleteRange', keys(OWN_LEASE), 'ok'],
  ['no name', 'DeleteRange', keys(OWN_NAME), 'ok'],
  ['the lease of another host', 'Put', put(OTHER_LEASE), 'denied'],
  ['the config', 'Put', put(CONFIG), 'denied'],
  ['a key that begins as its lease', 'Put', put(`${OWN_LEASE}0`), 'denied'],
  ['the end of another lease', 'DeleteRange', keys(OTHER_LEASE), 'denied'],
  ['the end of all keys from its lease', 'DeleteRange', keys(OWN_LEASE, '\0'), 'denied'],
  ['the stored value again', 'Put', { ...put(OWN_NAME, ''), ignore_value: true }, 'denied'],
  ['a lease that is no JSON', 'Put', put(OWN_LEASE, '{'), 'invalid'],
  ['an empty lease', 'Put', put(OWN_LEASE, ''), 'invalid'],
  ['a lease with a wrong address', 'Put', put(OWN_LEASE, '{"PublicIP":"x"}'), 'invalid'],
  ['a lease of 65 KiB', 'Put', put(OWN_LEASE, `{"BackendType":"${'x'.repeat(66_000)}"}`), 'invalid'],
  ['a lease that escapes make too large', 'Put', put(OWN_LEASE, `{"BackendType":"${'<'.repeat(2000)}"}`), 'exhausted'],
  ['a lease of 9 KiB', 'Put', put(OWN_LEASE, `{"BackendType":"${'x'.repeat(9216)}"}`), 'exhausted'],
  ['a name of 9 KiB', 'Put', put(OWN_NAME, 'x'.repeat(9216)), 'exhausted'],
]

test.each(WRITES)('every form of a write of %s has one outcome, and a token has none', (_, name, fields, outcome) => {
  const operations = [{ [name === 'Put' ? 'request_put' : 'request_delete_range']: fields }]
  const outcomes = (rights: Rights) => [
    outcomeOf(() => check(name, fields, rights)),
    outcomeOf(() => check('Txn', { success: operations }, rights)),
    outcomeOf(() => check('Txn', { failure: operations }, rights)),
  ]
  expect(outcomes(HOST)).toEqual(Array(3).fill(outcome))
  expect(outcomes(TOKEN)).toEqual(Array(3).fill('denied'))
})

const READ = { request_range: keys(CONFIG) }
const LEASES = keys(OWN_LEASE, OTHER_LEASE)
const OTHERS: [what: string, method: string, fields: Fields, ofHost: string, ofToken: string][] = [
  ['a nested transaction', 'Txn', { success: [{ request_txn: { success: [READ] } }] }, 'denied', 'denied'],
  ['an empty operation', 'Txn', { success: [{}] }, 'denied', 'denied'],
  ['an operation of two kinds', 'Txn', { success: [{ ...READ, request_put: put(SECRET) }] }, 'invalid', 'invalid'],
  ['16 operations', 'Txn', { success: Array(16).fill(READ) }, 'ok', 'ok'],
  ['17 operations', 'Txn', { success: Array(16).fill(READ), failure: [READ] }, 'exhausted', 'exhausted'],
  ['a range in each part', 'Txn', { compare: [LEASES], success: [{ request_range: LEASES }] }, 'ok', 'ok'],
  ['two conditions on ranges', 'Txn', { compare: [LEASES, LEASES] }, 'exhausted', 'exhausted'],
  ['two ranges in a branch', 'Txn', { failure: Array(2).fill({ request_range: LEASES }) }, 'exhausted', 'exhausted'],
  ['an unknown order', 'Range', { ...keys(CONFIG), sort_target: 5 }, 'invalid', 'invalid'],
  ['the end of a watch', 'Watch', { cancel_request: { watch_id: 1 } }, 'ok', 'ok'],
  ['the progress of a watch', 'Watch', { progress_request: {} }, 'ok', 'ok'],
  ['a negative revision', 'Watch', { create_request: { ...keys(CONFIG), start_revision: -1 } }, 'invalid', 'invalid'],
  ['an etcd lease of a day', 'LeaseGrant', { TTL: 86_400 }, 'ok', 'denied'],
  ['a longer etcd lease', 'LeaseGrant', { TTL: 86_401 }, 'denied', 'denied'],
  ['an etcd lease with an ID', 'LeaseGrant', { TTL: 60, ID: 7 }, 'denied', 'denied'],
  ['the time of an etcd lease', 'LeaseTimeToLive', { ID: 7 }, 'ok', 'ok'],
  ['the keys of an etcd lease', 'LeaseTimeToLive', { ID: 7, keys: true }, 'denied', 'denied'],
  ['the login of the host', 'Authenticate', login(HOST_USER), 'ok', 'invalid'],
  ['the login of a token', 'Authenticate', login(TOKEN_USER), 'invalid', 'ok'],
  ['the login of a member', 'Authenticate', login(MEMBER_USER), 'ok', 'invalid'],
  ['the login of another host', 'Authenticate', login(`${HOST_USER}0`), 'invalid', 'invalid'],
  ['the login of root', 'Authenticate', login('root'), 'invalid', 'invalid'],
  ['an empty password', 'Authenticate', login(MEMBER_USER, ''), 'invalid', 'invalid'],
  ['a password that bcrypt takes for the empty one', 'Authenticate', login(MEMBER_USER, '\0'), 'invalid', 'invalid'],
]

test.each(OTHERS)('decides on %s', (_, name, fields, ofHost, ofToken) => {
  expect(outcomeOf(() => check(name, fields, HOST))).toBe(ofHost)
  expect(outcomeOf(() => check(name, fields, TOKEN))).toBe(ofToken)
})

test('denies every method that nodes do not need, and any other path', () => {
  const others = METHODS.filter((other) => !NODE_METHODS.includes(other)).map(({ path }) => path)
  expect(others).toContain('/v3lockpb.Lock/Lock')
  for (const path of [...others, '', 'constructor', '/etcdserverpb.KV/Range?', '/v3/kv/put']) {
    expect(outcomeOf(() => checkCall(path, Buffer.alloc(0), HOST))).toBe('denied')
  }
})

test('passes a lease on as flanneld writes it', () => {
  const { message } = check('Put', put(OWN_LEASE, '{ "publicip": "192.0.2.1", "Other": 1 }'))
  const { value } = fieldsOf(method('Put').request, message.subarray(5))
  expect(String(value)).toBe('{"PublicIP":"192.0.2.1","PublicIPv6":null}')
})

test('passes each filter of a watch on only once', () => {
  const filtered = (filters: number[]) => check('Watch', { create_request: { ...keys(CONFIG), filters } }).message
  expect(filtered([...Array(80_000).fill(1), 0])).toEqual(filtered([1, 0]))
  expect(filtered([1, 0])).not.toEqual(filtered([1]))
})

test('charges each write of a transaction, and no read', () => {
  const { storedBytes } = check('Put', put(OWN_LEASE))
  const write = { request_put: put(OWN_LEASE) }
  expect(storedBytes).toBeGreaterThan(OWN_LEASE.length + LEASE_VALUE.length)
  expect(check('Txn', { success: [write, READ], failure: [write] }).storedBytes).toBe(2 * storedBytes)
  expect(check('Txn', { success: [READ] }).storedBytes).toBe(0)
  expect(check('DeleteRange', keys(OWN_LEASE)).storedBytes).toBeGreaterThan(0)
  expect(check('LeaseGrant', { TTL: 60 }).storedBytes).toBeGreaterThan(0)
})

test('charges a write for its conditions too, and refuses a larger one than a lease with its name needs', () => {
  const padded = (bytes: number) => ({
    compare: [{ ...keys(OWN_NAME), value: Buffer.alloc(bytes) }],
    failure: [{ request_delete_range: keys(OWN_NAME) }],
  })
  expect(check('Txn', padded(10_000)).storedBytes).toBeGreaterThan(10_000)
  expect(outcomeOf(() => check('Txn', padded(21_000)))).toBe('exhausted')
  const largest = [put(OWN_LEASE, `{"BackendType":"${'x'.repeat(8100)}"}`), put(OWN_NAME, 'x'.repeat(8192))]
  expect(outcomeOf(() => check('Txn', { success: largest.map((request_put) => ({ request_put })) }))).toBe('ok')
})

test.each([
  [keys(OWN_NAME), 'own'],
  [keys(OWN_LEASE), 'own'],
  [keys(OWN_LEASE, OTHER_LEASE), 'network'],
  [keys(OTHER_LEASE), 'network'],
])('every form of read %# is paid from one account', (range, account) => {
  const write = { request_put: put(OWN_NAME) }
  expect(check('Range', range).account).toBe(account)
  expect(check('Watch', { create_request: range }).account).toBe(account)
  expect(check('Txn', { compare: [range], success: [write] }).account).toBe(account)
  expect(check('Txn', { success: [write], failure: [{ request_range: range }] }).account).toBe(account)
})
