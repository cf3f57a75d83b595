// How long groups and relays count, and how many groups a node has.
import { expect, test } from 'vitest'
import { GroupTable, QUERY_INTERVAL_MS, QUERY_RESPONSE_MS } from '../../../../src/multicast/relay/group-table.ts'

const GROUP = 0xef01_0203 | 0
const ALL_HOSTS = 0xe000_0001 | 0
const announcing = (groups: number[], more = {}) => ({ groups, wantsResponse: false, isStopping: false, ...more })

test('a group outlasts two lost reports, and has ended by the last query within ten seconds', () => {
  const table = new GroupTable()
  expect(table.join(GROUP >>> 0, 0)).toBe('new')
  expect(table.expire(3 * QUERY_INTERVAL_MS + QUERY_RESPONSE_MS)).toBe(false)
  expect(table.expire(10_000 - QUERY_INTERVAL_MS - 500)).toBe(true)
  expect(table.local.size).toBe(0)
})

test('a full table renews its groups and takes no others', () => {
  const table = new GroupTable()
  for (let index = 0; index < 256; index++) expect(table.join(GROUP + index, 0)).toBe('new')
  expect(table.join(GROUP + 256, 0)).toBe('table-full')
  expect(table.join(GROUP, 0)).toBe('renewed')
  expect(table.join(ALL_HOSTS, 0)).toBe('not-carried')
})

test('an announcement replaces the groups of its relay, without repetitions and groups that are not carried', () => {
  const table = new GroupTable()
  table.hear(1, announcing([GROUP, GROUP, GROUP + 1, ALL_HOSTS, 0x0a00_0001]), 0)
  table.hear(2, announcing([GROUP]), 0)
  table.hear(1, announcing([GROUP]), 0)
  expect([...table.receivers]).toEqual([[GROUP, [1, 2]]])
})

test('a relay is forgotten when it stops, or has been silent for 14 seconds', () => {
  const table = new GroupTable()
  for (const relay of [1, 2]) table.hear(relay, announcing([GROUP]), 0)
  table.hear(1, announcing([], { isStopping: true }), 0)
  table.expire(13_999)
  expect([...table.receivers]).toEqual([[GROUP, [2]]])
  table.expire(14_000)
  expect([table.receivers.size, table.relays.size]).toEqual([0, 0])
})

test('a periodic announcement neither counts as a response nor cancels one', () => {
  const table = new GroupTable()
  table.hear(1, announcing([], { isResponse: true }), 90)
  table.hear(2, announcing([], { isResponse: true }), 110)
  for (const relay of [1, 2, 3]) table.hear(relay, announcing([]), 120)
  expect(table.unresponsiveSince(100)).toEqual([1, 3])
})
