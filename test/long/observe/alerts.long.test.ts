// The alert rules of docs/deploy/ under `promtool test rules`: with written series, and with the metrics of real labs. promtool
// continues those for twenty minutes of its own clock. Each fault fires its alert and no other, and a healthy lab fires none.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { beforeEach, expect, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { downAtEnd, dropInput, ipOn, killDaemon, statusOf, withLongWaits } from '../../support/lab/lab-under-test.ts'
import { expectPromtoolPasses, needPromtool } from '../../support/lab/promtool.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const KEEPALIVE = ['--peer-keepalive=2']
const { scrape_interval, evaluation_interval } = parse(textOf('docs/deploy/prometheus.yaml')).global
const SCRAPE_SECONDS = Number.parseInt(scrape_interval, 10)
/** The series of a test show the healthy lab for so long, and then the lab under test. */
const HEALTHY_MINUTES = 5
/** Longer than the slowest rule waits. */
const TESTED_MINUTES = 20
/** Time between the two scrapes that give the rate of each counter; it holds several keepalives. */
const RATE_SECONDS = 5
const EVER_FIRED = 'count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h])) > bool 0'

/** The value of each series. */
type Scrape = ReadonlyMap<string, number>

beforeEach(needPromtool)

test.each([
  ['check', 'config', 'docs/deploy/prometheus.yaml'],
  ['test', 'rules', 'test/long/observe/alert-rules.yaml'],
])('promtool %s %s passes', expectPromtoolPasses)

/** `shows` is a series that the fault sets to 1. A silent peer must not fire a second alert beside that of its node. */
const FAULTS = [
  { alert: 'Down', cause: (lab: Lab) => killDaemon(lab, 'host2'), shows: /^flannelette_peer_state.*"no-answer"/ },
  {
    alert: 'Degraded',
    cause: (lab: Lab) => ipOn(lab, 'host2', 'route', 'add', statusOf(lab, 'host1').lease!.subnet, 'dev', 'eth0'),
    shows: /^flannelette_node_state.*"degraded"/,
  },
  {
    alert: 'PeerNoAnswer',
    cause: (lab: Lab) => dropInput(lab, 'host2', 'udp dport 8472'),
    shows: /^flannelette_peer_state.*"no-answer"/,
  },
]

test.each(FAULTS)(
  'a fault fires its alert within two minutes, and no other: $alert',
  async ({ alert, cause, shows }) => {
    const lab = await labWithMetrics({ name: 'alerts' }, KEEPALIVE)
    await expect.poll(() => countSet(lab, /^flannelette_peer_state.*"active"/), { interval: 1000 }).toBe(6)
    const healthy = await scrape(lab)
    await cause(lab)
    await expect.poll(() => countSet(lab, shows), { interval: 1000 }).toBeGreaterThan(0)
    await expectAlerts(lab, healthy, [`Flannelette${alert}`])
  },
)

test.each([
  { name: 'defaults', flags: [] },
  { name: 'keepalive', flags: KEEPALIVE },
])('a quiet cluster of five fires no alert and drops no packet: $name', async ({ flags }) => {
  const lab = await labWithMetrics({ name: 'alerts', hosts: 5 }, flags)
  await lab.pingAll({ count: 1 })
  await expectAlerts(lab, await scrape(lab), [])
  const drops = [...(await scrape(lab))].filter(([series, value]) => {
    const isNoise = /reason="(link-local-or-multicast|kernel|standing-queue)"/.test(series)
    return series.startsWith('flannelette_dropped_packets_total') && !isNoise && value > 0
  })
  expect(drops).toEqual([])
})

async function labWithMetrics(options: Partial<LabOptions> & { name: string }, flags: readonly string[]): Promise<Lab> {
  downAtEnd(options.name)
  const daemonArguments = ['--metrics-address=127.0.0.1:9401', ...flags]
  return withLongWaits(await Lab.up({ pods: 1, kernel: ['host3'], daemonArguments, ...options }))
}

/** Reads the metrics of all hosts, and adds the labels and the series `up` that Prometheus adds. */
async function scrape(lab: Lab): Promise<Scrape> {
  const values = new Map<string, number>()
  for (const { name } of lab.hosts) {
    const target = `job="flannelette",instance="${name}"`
    const { exitCode, stdout } = await lab.exec(name, ['busybox', 'wget', '-qO-', 'http://127.0.0.1:9401/metrics'])
    values.set(`up{${target}}`, exitCode === 0 ? 1 : 0)
    for (const [, metric, labels = '', text] of stdout.matchAll(/^(flannelette_\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      // The clock of promtool starts at 0.
      const epoch = metric!.endsWith('_timestamp_seconds') ? Date.now() / 1000 : 0
      values.set(`${metric}{${target},${labels}}`, Number(text) - epoch)
    }
  }
  return values
}

/** Counts the matching series that have the value 1. */
async function countSet(lab: Lab, pattern: RegExp): Promise<number> {
  return [...(await scrape(lab))].filter(([series, value]) => pattern.test(series) && value === 1).length
}

/** Checks the alerts that have fired two minutes after `healthy` ends, and at the end. */
async function expectAlerts(lab: Lab, healthy: Scrape, alerts: readonly string[]): Promise<void> {
  const first = await scrape(lab)
  await pause(1000 * RATE_SECONDS)
  const second = await scrape(lab)
  const names = new Set([...healthy.keys(), ...second.keys()])
  const input_series = [...names].map((series) => {
    const isCounter = series.includes('_total{')
    const perSecond = isCounter ? ((second.get(series) ?? 0) - (first.get(series) ?? 0)) / RATE_SECONDS : 0
    const before = samples(healthy.get(series), 0, HEALTHY_MINUTES)
    const after = samples(second.get(series), perSecond, TESTED_MINUTES)
    return { series, values: `${before} ${after}` }
  })
  const promql_expr_test = [2, TESTED_MINUTES].map((minutes) => ({
    expr: EVER_FIRED,
    eval_time: `${HEALTHY_MINUTES + minutes}m`,
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  }))
  const file = join(temporaryDirectory(), 'lab.yaml')
  const rule_files = [join(ROOT, 'docs/deploy/alerts.yaml')]
  const tests = [{ interval: scrape_interval, input_series, promql_expr_test }]
  writeFileSync(file, stringify({ rule_files, evaluation_interval, tests }))
  expectPromtoolPasses('test', 'rules', file)
}

/** Returns the samples of some minutes in promtool's notation. A series without a value has ended. */
function samples(value: number | undefined, perSecond: number, minutes: number): string {
  const further = (minutes * 60) / SCRAPE_SECONDS - 1
  if (value === undefined) return `stale _x${further}`
  return `${value.toFixed(3)}+${(perSecond * SCRAPE_SECONDS).toFixed(3)}x${further}`
}
