// The report over statuses of other versions: a stored one may have paths without codes, a later one may list unknown codes.
import { expect, test } from 'vitest'
import { exitCodeOf, reportOf } from '../../../../src/cli/status/status-report.ts'
import type { ConditionCode } from '../../../../src/model/status/conditions.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { HEALTHY, SILENT_PEER, TROUBLED } from '../../../support/docs/status-example.ts'

test('the texts of paths without a code are shown unchanged', () => {
  const [peer] = HEALTHY.peers
  const status: DaemonStatus = {
    ...HEALTHY,
    state: 'degraded',
    peers: [
      { ...peer!, ways: [{ subnet: '10.244.2.0/24', way: 'none', why: 'it is gone' }] },
      { ...SILENT_PEER, ways: [{ subnet: '10.244.3.0/24', way: 'tunnel', why: 'its address is behind a router' }] },
    ],
    conflicts: ['a and b'],
  }
  const report = reportOf({ isLive: true, status })
  expect(report.warnings).toEqual([
    '10.244.2.0/24 (192.0.2.2) is pending: it is gone',
    remedyMatching(/^leases conflict: a and b\. .*delete that lease/),
    remedyMatching(/^sending to 192\.0\.2\.3 \(10\.244\.3\.0\/24\), .*`flannelette ping 192\.0\.2\.3`/),
  ])
  expect(exitCodeOf(report)).toBe(1)
})

test('an unknown condition of a later version is shown with its message and remedy', () => {
  const later = {
    code: 'clock-unsynchronised' as ConditionCode,
    severity: 'degraded',
    about: 'host',
    subject: 'clock',
    message: 'the clock is an hour late',
    remedy: 'start chrony',
    data: {},
  } as const
  const { warnings } = reportOf({ isLive: true, status: { ...HEALTHY, conditions: [later], moreConditions: 0 } })
  expect(warnings).toEqual(['the clock is an hour late; start chrony'])
})

test('conditions of the node are shown with their remedies, before notices', () => {
  const { warnings } = reportOf({ isLive: true, status: TROUBLED })
  expect(warnings[0]).toMatch(
    /^the store is unreachable, .*: store file:\/store cannot be used: gone\. Start the store/,
  )
  expect(warnings.at(-1)).toMatch(/^udp-gso is not used/)
})
