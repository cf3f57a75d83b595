// How much the name service writes to the disk.
import { expect, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { STABLE_RANGES } from '../../../../src/base/stable-ranges.ts'
import type { Claim } from '../../../../src/names/shared/claim.ts'
import { ClaimKeeper } from '../../../../src/names/shared/claim-keeper.ts'
import { NameTable } from '../../../../src/names/shared/name-table.ts'
import { parseSharedFile } from '../../../../src/names/shared/shared-file.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'
import { MemoryFile } from '../../../support/names/simulated-hosts.ts'

const SELF = '10.244.0.0'
const HELD: Claim = { state: 'held', atMs: 1_800_000_000_000, term: 1, slot: 0, addresses: [] }

function keeping() {
  const [table, file, clock] = [new NameTable(STABLE_RANGES.ipv4), new MemoryFile(), new VirtualClock()]
  const keeper = new ClaimKeeper(table, SELF, file, clock, silentLog)
  const stored = (host: string) => [...(parseSharedFile(file.text, STABLE_RANGES.ipv4).get(host)?.keys() ?? [])]
  return { table, file, clock, keeper, stored }
}

test('a change is stored within a second, as a line of its own, and after a full disk within a minute', async () => {
  const { table, file, clock, stored } = keeping()
  table.set(SELF, 'db', HELD)
  await clock.advance(1000)
  table.set(SELF, 'db', { ...HELD, addresses: ['10.244.0.2'] })
  await clock.advance(1000)
  table.set(SELF, 'web', HELD)
  await clock.advance(1000)
  expect(file.text.split('\n').map((line) => line.match(/db|web/g)?.join())).toEqual(['db', 'web', undefined])

  file.isFull = true
  table.set(SELF, 'cache', HELD)
  await clock.advance(5000)
  file.isFull = false
  await clock.advance(60_000)
  expect(stored(SELF)).toEqual(['db', 'web', 'cache'])
})

test('a busy network writes at most a megabyte an hour after the first two, and a stop stores the rest', async () => {
  const { table, file, clock, keeper, stored } = keeping()
  for (let second = 0; second < 3600; second++) {
    table.set(`10.244.${1 + (second % 250)}.0`, `job${second}`, HELD)
    await clock.advance(1000)
  }
  expect(file.bytes + 12_288 * file.writes).toBeLessThan(3_100_000)
  await keeper.stop()
  expect(stored('10.244.100.0')).toContain('job3599')
})
