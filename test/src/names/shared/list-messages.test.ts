// What a host takes from the list of a peer, and what it gives to a peer of 0.12.0.
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { parseIpPrefix } from '../../../../dataplane/index.ts'
import { STABLE_RANGES } from '../../../../src/base/stable-ranges.ts'
import { type Claim, HEARSAY } from '../../../../src/names/shared/claim.ts'
import { MAX_LIST_BYTES, parsePage } from '../../../../src/names/shared/list-messages.ts'
import { NameTable } from '../../../../src/names/shared/name-table.ts'
import { OwnList } from '../../../../src/names/shared/own-list.ts'

const HOST = '10.244.16.0'
const SUBNET = parseIpPrefix(`${HOST}/20`)!
const NOTES = { owners: new Map(), nowMs: 5 }
const HELD: Claim = { state: 'held', atMs: 1_800_000_000_000, term: 1, slot: 0, addresses: [] }
const pageOf = (value: unknown) => parsePage(deflateRawSync(JSON.stringify(value)), SUBNET)

function listOf(count: number) {
  const table = new NameTable(STABLE_RANGES.ipv4)
  const list = new OwnList(table, HOST)
  for (let index = 0; index < count; index++) table.set(HOST, crypto.randomUUID(), HELD)
  return { table, list }
}

test('a long list arrives in pages, although names end and are forgotten meanwhile', () => {
  const { table, list } = listOf(3000)
  const endJobs = (count: number) => {
    for (let job = 0; job < count; job++) table.set(HOST, crypto.randomUUID(), { ...HELD, state: 'ended' })
    table.forgetOldEnds(HOST)
  }
  endJobs(150)
  const claims = new Map<string, Claim>()
  const begins: boolean[] = []
  for (let page = { version: 'none', hasMore: true }; page.hasMore; endJobs(5)) {
    const data = list.pageAfter(page.version, NOTES)
    expect(data.length).toBeLessThan(MAX_LIST_BYTES)
    const read = parsePage(data, SUBNET)!
    for (const [label, claim] of read.claims) if (claim.state === 'held') claims.set(label, claim)
    begins.push(!read.isChange)
    page = read
  }
  expect(begins.filter(Boolean)).toEqual([true])
  expect(claims).toEqual(new Map([...table.claimsOf(HOST)].filter(([, { state }]) => state === 'held')))

  const { version } = list
  table.set(HOST, 'db', { ...HELD, slot: 2, addresses: ['10.244.17.2'] })
  const change = { isChange: true, claims: new Map([['db', table.claimsOf(HOST).get('db')]]) }
  expect(parsePage(list.pageAfter(version, NOTES), SUBNET)).toMatchObject(change)
  endJobs(150)
  expect(parsePage(list.pageAfter(version, NOTES), SUBNET)!.isChange, 'for a peer that has missed an end').toBe(false)
})

test('0.12.0 gets a list in its own form, with the running containers if not all names fit', () => {
  const { table, list } = listOf(4000)
  table.set(HOST, 'db', { ...HELD, addresses: ['10.244.17.2'] })
  table.set(HOST, 'late', { ...HELD, state: 'barred' })
  const data = list.wholeList(NOTES)
  expect(data.length).toBeLessThan(MAX_LIST_BYTES)
  const { claims } = JSON.parse(inflateRawSync(data).toString())
  expect([claims.db, claims.late]).toEqual([{ isHeld: true, addresses: ['10.244.17.2'] }, undefined])
})

test('a peer cannot lead a name outside its subnet, or pass text to the rules', () => {
  const addresses = [
    '10.244.16.2',
    '10.244.16.2',
    '10.244.1.2',
    '192.168.1.1',
    '10.244.16.3; flush ruleset',
    '::1',
    7,
    {},
  ]
  const odd = { state: 'held', atMs: 'now', term: -1, slot: 1.5 }
  const claims = { db: { isHeld: true, addresses }, odd, 'a b': {}, 'a.b.c': {}, Web: {}, cache: 'held' }
  expect(pageOf({ version: 'a1', claims })!.claims).toEqual(
    new Map([
      ['db', { ...HEARSAY, addresses: ['10.244.16.2'] }],
      ['odd', { ...HELD, atMs: 0, term: 0 }],
    ]),
  )
})

test('other data are no list', () => {
  expect(parsePage(Buffer.from('text'), SUBNET)).toBeNull()
  expect(pageOf([])).toBeNull()
  expect(pageOf({ version: 'a.b' })).toBeNull()
  expect(pageOf({ version: 'a1', padding: ' '.repeat(2 ** 22) })).toBeNull()
})
