// The layout of shared.json.
import { expect, test } from 'vitest'
import { STABLE_RANGES } from '../../../../src/base/stable-ranges.ts'
import { type Claim, HEARSAY } from '../../../../src/names/shared/claim.ts'
import { parseSharedFile, sharedLine } from '../../../../src/names/shared/shared-file.ts'
import { stableAddress } from '../../../../src/names/shared/stable-address.ts'

const RANGE = STABLE_RANGES.ipv4
const [ONE, TWO] = ['10.244.1.0', '10.244.2.0']
const HELD: Claim = { state: 'held', atMs: 7, term: 2, slot: 1, addresses: [] }
const ofHost = (host: string, claims: Record<string, Claim | null>) =>
  new Map([[host, new Map(Object.entries(claims))]])

const VERSION_1 = JSON.stringify({
  version: 1,
  hosts: { [ONE]: { 'db.shop': { isHeld: true }, web: { isHeld: false } }, [TWO]: { 'db.shop': { isHeld: false } } },
  owners: { 'db.shop': ONE },
  stableAddresses: { 'db.shop': stableAddress(RANGE, 'db.shop', 1) },
})

test('version 1 opens with its owners and its addresses, and outlasts a write', () => {
  const hosts = parseSharedFile(VERSION_1, RANGE)
  expect(hosts).toEqual(
    new Map([
      ...ofHost(ONE, { 'db.shop': { ...HEARSAY, slot: 1 }, web: { ...HEARSAY, state: 'waiting' } }),
      ...ofHost(TWO, { 'db.shop': { ...HEARSAY, state: 'barred', slot: 1 } }),
    ]),
  )
  expect(parseSharedFile(sharedLine(hosts, true), RANGE)).toEqual(hosts)
})

test('each further line changes the claims, and a torn one is left out', () => {
  const lines = [
    sharedLine(ofHost(ONE, { db: { ...HELD, addresses: ['10.244.1.2'] }, job: HELD }), true),
    sharedLine(ofHost(ONE, { job: null, web: HELD }), false),
    sharedLine(ofHost(ONE, { db: null }), false).slice(0, -5),
  ]
  expect(parseSharedFile(lines.join(''), RANGE)).toEqual(ofHost(ONE, { db: HELD, web: HELD }))
})

test.each(['', VERSION_1.slice(0, 40), VERSION_1.replace('"version":1', '"version":3')])(
  '%j counts as empty',
  (text) => {
    expect(parseSharedFile(text, RANGE).size).toBe(0)
  },
)
