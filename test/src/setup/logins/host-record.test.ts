// The record of a host, which every node can read, and the secrets that the first host derives from it.
import { expect, test } from 'vitest'
import { HOST_RECORDS_PREFIX } from '../../../../src/config/invited-user.ts'
import {
  type HostRecord,
  hostPassword,
  newHostRecord,
  readHostRecords,
  recordPut,
  serialOf,
} from '../../../../src/setup/logins/host-record.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { prefixes } from '../../../support/host/peer-lease.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function recordWith(fields: Partial<HostRecord> = {}): HostRecord {
  return newHostRecord({ name: 'db1', subnets: prefixes('10.244.1.0/24'), nonce: 'first', isUnnamed: false, ...fields })
}

function readBack({ key, value }: { key: string; value: string }): Promise<HostRecord[]> {
  const etcd = new StubEtcd(new VirtualClock())
  etcd.put(key, value)
  return readHostRecords(etcd)
}

test("the password has 128 bits, and depends on root's password", () => {
  expect(hostPassword(recordWith(), 'secret')).toMatch(/^[\da-f]{32}$/)
  expect(hostPassword(recordWith(), 'other')).not.toBe(hostPassword(recordWith(), 'secret'))
})

test.each([{ name: 'db2' }, { nonce: 'second' }, { subnets: prefixes('10.244.2.0/24') }])(
  'password and serial number depend on %j',
  (fields) => {
    expect(hostPassword(recordWith(fields), 'secret')).not.toBe(hostPassword(recordWith(), 'secret'))
    expect(serialOf(recordWith(fields))).not.toBe(serialOf(recordWith()))
  },
)

test('the serial number outlasts another key and a new IPv6 subnet', () => {
  const later = recordWith({ key: 'other', subnets: prefixes('10.244.1.0/24', 'fd00:10:244:1::/64') })
  expect(serialOf(later)).toBe(serialOf(recordWith()))
})

test.each<[string, Partial<HostRecord>]>([
  ['has the shared certificate', {}],
  ['has yet to join', { key: null }],
  ['has joined with a token', { key: 'a2V5', isUnnamed: true, token: '1f' }],
  ['runs flanneld', { key: 'a2V5', flanneld: '192.0.2.7' }],
])('the record of a host that %s is read as written', async (_, fields) => {
  const record = recordWith(fields)
  expect(await readBack(recordPut(record))).toEqual([{ ...record, revision: 2 }])
})

test.each([
  '{"version":2,"lease":"10.244.1.0-24","nonce":"n"}',
  '{"version":1,"lease":"none","nonce":"n"}',
  '{"version":1,"lease":"10.244.1.0-24"}',
  '{',
])('the record %s is refused', async (value) => {
  await expect(readBack({ key: `${HOST_RECORDS_PREFIX}db1`, value })).rejects.toMatchObject({
    code: 'store-unreadable',
  })
})
