// State, readiness, exit code and metrics of a node follow from the same conditions: whatever holds, they agree.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { HealthWatch } from '../../../src/observe/health.ts'
import { metricsPage } from '../../../src/observe/metrics.ts'
import { conditionStatuses, MOST_CONDITIONS } from '../../../src/status/condition-status.ts'
import { aboutOf, type Condition, condition, severityOf } from '../../../src/status/conditions.ts'
import type { DaemonStatus } from '../../../src/status/daemon-status.ts'
import { failedCheck, type NodeStage, needsAttention, stateOf } from '../../../src/status/node-state.ts'
import { exitCodeOf, reportOf } from '../../../src/status/status-report.ts'
import { CONDITION_EXAMPLES } from '../../support/docs/conditions-page.ts'
import { HEALTHY, metricSources } from '../../support/docs/status-example.ts'

const isOfPeer = (one: Condition) => aboutOf(one) === 'peer'

/** Replaces the conditions of single peers by their count, as the node agent does. */
function agentConditions(stage: NodeStage, some: readonly Condition[]): Condition[] {
  const count = some.filter((one) => isOfPeer(one) && needsAttention(one)).length
  return [
    ...some.filter((one) => !isOfPeer(one)),
    ...(count > 0 ? [condition('peers-pending', 'peers', { count })] : []),
    ...(stage === 'running' ? [] : [condition('node-not-running', 'node', { stage })]),
  ]
}

function healthOf(conditions: readonly Condition[]) {
  return new HealthWatch(() => metricSources({ report: { conditions } }).report)
}

async function alertingMetrics(conditions: readonly Condition[]): Promise<string[]> {
  const lines = (await metricsPage(metricSources({ report: { conditions } }))).text.split('\n')
  return lines.filter((line) => /^flannelette_condition\{.*severity="(not-ready|degraded)"\} 1$/.test(line))
}

const stages = fc.constantFrom<NodeStage>('starting', 'running', 'running', 'running', 'stopping', 'lost')

test('state, readiness, exit code, lists and metrics agree for any set of conditions', async () => {
  await fc.assert(
    fc.asyncProperty(stages, fc.subarray([...CONDITION_EXAMPLES], { maxLength: 8 }), async (stage, some) => {
      const conditions = agentConditions(stage, some)
      const watch = healthOf(conditions)
      const health = watch.check()
      const state = stateOf(stage, watch.report().conditions)
      const list = conditionStatuses([...watch.report().conditions, ...some.filter(isOfPeer)])
      const status: DaemonStatus = { ...HEALTHY, state, health, ...list }
      const report = reportOf({ isLive: true, status })
      const isHealthy = state === 'ready'
      expect([exitCodeOf(report), report.ready]).toEqual(isHealthy ? [0, true] : [1, false])
      expect((await alertingMetrics(conditions)).length === 0).toBe(isHealthy)
      expect(list.conditions.every(({ severity }) => severity === 'notice')).toBe(isHealthy)
      expect(health.checks.every(({ ok }) => ok) && health.notes.length === 0).toBe(isHealthy)
      if (!health.ready) expect(isHealthy).toBe(false)
      if (!health.live) expect(health.ready).toBe(false)
      const failed = health.checks.filter(({ ok }) => !ok).map(({ name }) => name)
      expect(failed).toEqual([...new Set(failed)])
      if (failed.length > 0) expect(health.ready).toBe(false)
    }),
  )
})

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
  expect([conditions.length, moreConditions]).toEqual([MOST_CONDITIONS, 3002 - MOST_CONDITIONS])
  expect(conditions[0]).toEqual({
    code: 'device-lost',
    severity: 'not-ready',
    about: 'device',
    subject: 'flannel.1',
    message: 'the overlay device flannel.1 is gone',
    remedy: expect.stringContaining('recreates it'),
    data: {},
  })
  expect(JSON.stringify(conditions).length).toBeLessThan(60_000)
})
