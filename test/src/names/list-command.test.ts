// What `names list` makes of the report of the service.
import { expect, test } from 'vitest'
import { listedNames } from '../../../src/names/list-command.ts'
import type { ReportedName } from '../../../src/names/name-report.ts'

const TWO = { name: 'two', address: '10.244.2.0', isThisHost: false, responds: true }
const DB = { name: 'db.any.internal', stableAddress: '244.1.2.3', owner: TWO, targets: ['10.244.2.130'], rivals: [] }

test.each<[Partial<ReportedName>, string | null, object]>([
  [{}, null, { host: 'two', address: '244.1.2.3', state: 'running', containers: ['10.244.2.130'], alsoOn: [] }],
  [{}, 'nft is not installed', { address: '10.244.2.130', state: 'running' }],
  [{ targets: [] }, null, { address: '244.1.2.3', state: 'stopped' }],
  [{ targets: [], owner: { ...TWO, name: null, responds: false } }, null, { host: '10.244.2.0', state: 'unreachable' }],
  [
    { targets: [], owner: null, rivals: [{ ...TWO, isBarred: true }] },
    null,
    { host: null, address: '244.1.2.3', state: 'unowned', alsoOn: ['two'] },
  ],
])('%j, %s', (fields, whyNotDiverted, listed) => {
  const report = { pid: 1, whyNotDiverted, rulesProblem: null, names: [{ ...DB, ...fields }] }
  expect(listedNames(report)).toMatchObject([listed])
})
