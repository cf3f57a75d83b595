// What the store keeps of a token.
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/index.ts'
import { formatTokenRecord, parseTokenRecord } from '../../../../src/setup/logins/token-record.ts'

const RECORD = { nonce: 'n', lifetimeMs: 1000, expiresAtMs: 5000, invitee: null }

test.each([
  RECORD,
  { ...RECORD, lifetimeMs: 0, expiresAtMs: null },
  { ...RECORD, invitee: { name: 'db1', subnet: parsePrefix('10.244.3.0/24')! } },
])('a record is read as written: %#', (record) => {
  expect(parseTokenRecord(formatTokenRecord(record))).toEqual(record)
})

test.each([
  { version: 2 },
  { nonce: 1 },
  { lifetimeMs: null },
  { expiresAtMs: undefined },
  { expiresAtMs: '5000' },
  { host: undefined },
  { host: 'db1' },
])('a record with %o does not become one that lasts longer, or admits more hosts', (damage) => {
  expect(parseTokenRecord(JSON.stringify({ ...JSON.parse(formatTokenRecord(RECORD)), ...damage }))).toBeNull()
})
