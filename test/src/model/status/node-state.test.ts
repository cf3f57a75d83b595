// How conditions decide state and health checks, and how the status lists them.
import { expect, test } from 'vitest'
import { HealthWatch } from '../../../../src/daemon/observe/health.ts'
import { conditionStatuses, MAX_CONDITIONS } from '../../../../src/model/status/condition-status.ts'
import { aboutOf, type Condition, condition, severityOf } from '../../../../src/model/status/conditions.ts'
import { failedCheck, needsAttention, stateOf } from '../../../../src/model/status/node-state.ts'
import { CONDITION_EXAMPLES } from '../../../support/docs/conditions-page.ts'
import { metricSources } from '../../../support/docs/status-example.ts'

const isOfPeer = (one: Condition) => aboutOf(one) === 'peer'

function healthOf(conditions: readonly Condition[]) {
  return new HealthWatch(() => metricSources({ report: { conditions } }).report)
}

test('a running node is degraded by conditions that need attention, and by no other', () => {
  for (const one of CONDITION_EXAMPLES) {
    const isSevere = ['not-ready', 'degraded'].includes(severityOf(one))
    expect([stateOf('running', [one]), stateOf('stopping', [one])]).toEqual([
      isSevere ? 'degraded' : 'ready',
      'stopping',
    ])
  }
})

test('a not-ready condition fails a check or is a note; no other condition fails a check', () => {
  for (const one of CONDITION_EXAMPLES.filter((candidate) => !isOfPeer(candidate))) {
    const { checks, notes, ready } = healthOf([one]).check()
    expect(ready).toBe(severityOf(one) !== 'not-ready')
    const failed = checks.filter(({ ok }) => !ok).map(({ name }) => name)
    expect(failed).toEqual(failedCheck(one) === null ? [] : [failedCheck(one)])
    expect(failed.length + notes.length).toBe(needsAttention(one) ? 1 : 0)
  }
})

test('a list has each condition once, by severity, and counts those beyond its limit', () => {
  const subnets = Array.from({ length: 3000 }, (_, index) => `10.${index >> 8}.${index & 255}.0/24`)
  const peers = subnets.map((subnet) => condition('peer-refused-by-kernel', subnet, { cause: 'x'.repeat(100) }))
  const silent = condition('peer-silent', '10.0.0.0/24', { publicIp: '192.0.2.2' })
  const gone = condition('device-lost', 'flannel.1', {})
  const { conditions, moreConditions } = conditionStatuses([silent, ...peers, gone, gone])
  expect([conditions.length, moreConditions]).toEqual([MAX_CONDITIONS, 3002 - MAX_CONDITIONS])
  expect(conditions[0]).toEqual({
    code: 'device-lost',
    severity: 'not-ready',
    about: 'device',
    subject: 'flannel.1',
    message: 'the overlay device flannel.1 is gone',
    remedy: expect.stringContaining('creates the device again'),
    data: {},
  })
  expect(JSON.stringify(conditions).length).toBeLessThan(60_000)
})
