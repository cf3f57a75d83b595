// A node notices a store that has gone back, also if it was off meanwhile.
import { existsSync, rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { StoreContact } from '../../../../../src/daemon/node/store-contact.ts'
import { type HistoryPoint, StoreHistory } from '../../../../../src/daemon/store/etcd/store-history.ts'
import { SEEN_LEASES_FILE } from '../../../../../src/model/state/file-names.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const AFTER_REMOVAL: HistoryPoint = { clusterId: '1', revision: 20, created: [3, 5] }

test.each<[string, boolean, Partial<HistoryPoint>]>([
  ['hosts have come and gone', false, { revision: 30, created: [3, 21] }],
  ['the revision is lower', true, { revision: 19 }],
  ['a removed host is back at a later revision', true, { revision: 30, created: [3, 5, 7] }],
  ['init --restore has made another cluster', false, { clusterId: '2', revision: 9 }],
])('if %s, the next start reports: %s', (_change, hasGoneBack, change) => {
  const directory = temporaryDirectory()
  const start = (point: HistoryPoint): boolean => {
    const history = new StoreHistory(directory, silentLog)
    history.observe(point, false)
    const contact = new StoreContact({ name: 'etcd', hasGoneBack: history.hasGoneBack }, silentLog)
    return contact.conditions(true).some(({ code }) => code === 'store-went-back')
  }
  start({ clusterId: '1', revision: 10, created: [3, 5, 7] })
  expect(start(AFTER_REMOVAL)).toBe(false)
  expect(start({ ...AFTER_REMOVAL, ...change })).toBe(hasGoneBack)
  expect(start({ ...AFTER_REMOVAL, ...change }), 'a further start').toBe(false)
})

test('a renewal writes no file', () => {
  const directory = temporaryDirectory()
  const history = new StoreHistory(directory, silentLog)
  history.observe(AFTER_REMOVAL, false)
  rmSync(`${directory}/${SEEN_LEASES_FILE}`)
  history.observe({ ...AFTER_REMOVAL, revision: 21 }, false)
  expect(existsSync(`${directory}/${SEEN_LEASES_FILE}`)).toBe(false)
})
