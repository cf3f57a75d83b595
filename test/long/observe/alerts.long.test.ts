// The files of docs/deploy/ in a real Prometheus that scrapes labs: each fault fires its alert and no other, and a healthy
// cluster fires none. The labs run at the same time, so the file takes the ten minutes of the quiet clusters.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { beforeEach, expect, type TestContext, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { SerialQueue } from '../../../src/base/serial-queue.ts'
import { inNamespace } from '../../../src/host/command.ts'
import { Lab } from '../../../src/lab/lab.ts'
import type { LabOptions } from '../../../src/lab/plan.ts'
import { dropInput, eventually, ipOn, killDaemon, outputOn, statusOf } from '../../support/lab/lab-under-test.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const MINUTE_MS = 60_000
/** An alert is due within two minutes; a busy machine gets three times that. */
const ALERT_LIMIT_MS = 3 * 2 * MINUTE_MS
const KEEPALIVE = ['--peer-keepalive=25']
const WIREGUARD_PANELS = ['WireGuard handshakes', 'WireGuard traffic']
/** Labs start one after another, so that they do not delay each other. */
const starts = new SerialQueue()

const promtool = (...args: string[]) => spawnSync('promtool', args, { cwd: ROOT, encoding: 'utf8' })

beforeEach((context) => {
  if (promtool('--version').error !== undefined) context.skip('no promtool here: npm run test:all installs it')
})

test.each([
  ['check', 'config', 'docs/deploy/prometheus.yaml'],
  ['test', 'rules', 'test/long/observe/alert-rules.yaml'],
])('promtool %s %s passes', (...args) => {
  const { status, stdout, stderr } = promtool(...args)
  expect(status, stdout + stderr).toBe(0)
})

/** Starts a lab, and on its host1 a Prometheus with the example configuration. Resolves once all nodes were scraped. */
async function scrapedLab({ onTestFinished }: TestContext, options: Partial<LabOptions>, flags: readonly string[]) {
  const daemonArguments = ['--metrics-address=0.0.0.0:9401', ...flags]
  const lab = await starts.run(() => Lab.up({ pods: 1, kernel: ['host3'], daemonArguments, ...options }))
  onTestFinished(async () => void (await lab.down()))
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-prometheus-'))
  const config = parse(textOf('docs/deploy/prometheus.yaml'))
  config.scrape_configs[0].static_configs[0].targets = lab.hosts.map(({ underlayAddress }) => `${underlayAddress}:9401`)
  writeFileSync(join(directory, 'prometheus.yml'), stringify(config))
  writeFileSync(join(directory, 'alerts.yaml'), textOf('docs/deploy/alerts.yaml'))
  const files = ['--config.file=prometheus.yml', '--storage.tsdb.path=data']
  const [program, ...args] = inNamespace(lab.namespace('host1'), ['prometheus', ...files])
  const prometheus = spawn(program!, args, { cwd: directory, stdio: 'ignore' })
  const ended = once(prometheus, 'close')
  onTestFinished(async () => {
    prometheus.kill('SIGKILL')
    await ended
    rmSync(directory, { recursive: true })
  })
  await untilSeries(lab, 'flannelette_node_ready == 1', lab.hosts.length)
  return lab
}

/** Returns the labels of each series of an instant query. */
async function query(lab: Lab, expression: string): Promise<Record<string, string>[]> {
  const argv = ['promtool', 'query', 'instant', '-o', 'json', 'http://127.0.0.1:9090', expression]
  const series: { metric: Record<string, string> }[] = JSON.parse(await outputOn(lab, 'host1', ...argv))
  return series.map(({ metric }) => metric)
}

function untilSeries(lab: Lab, expression: string, count: number): Promise<void> {
  return eventually(async () => {
    await pause(3000)
    expect(await query(lab, expression), expression).toHaveLength(count)
  }, ALERT_LIMIT_MS)
}

const EVER_FIRED = 'count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))'

const FAULTS: Readonly<Record<string, (lab: Lab) => unknown>> = {
  Down: (lab) => killDaemon(lab, 'host2'),
  Degraded: (lab) => ipOn(lab, 'host2', 'route', 'add', statusOf(lab, 'host1').lease!.subnet, 'dev', 'eth0'),
  PeerNoAnswer: (lab) => dropInput(lab, 'host2', 'udp dport 8472'),
}

test.concurrent.for(Object.keys(FAULTS))(
  'a fault fires its alert within two minutes, and no other: %s',
  async (alert, context) => {
    const lab = await scrapedLab(context, { name: alert.toLowerCase() }, KEEPALIVE)
    await untilSeries(lab, 'flannelette_peer_state{state="active"}', 6)
    const startMs = performance.now()
    await FAULTS[alert]!(lab)
    await untilSeries(lab, EVER_FIRED, 1)
    console.log(`Flannelette${alert} fired after ${Math.round((performance.now() - startMs) / 1000)} s`)
    // Alerts about pending peers wait for five minutes.
    await pause(6 * MINUTE_MS)
    expect(await query(lab, EVER_FIRED)).toEqual([{ alertname: `Flannelette${alert}` }])
  },
)

test.concurrent.for([
  { name: 'defaults', flags: [] },
  { name: 'keepalive', flags: KEEPALIVE },
])(
  'a quiet cluster of five fires no alert in ten minutes, and fills the dashboard: $name',
  async ({ name, flags }, context) => {
    const lab = await scrapedLab(context, { name, hosts: 5 }, flags)
    await lab.pingAll({ count: 1 })
    await pause(10 * MINUTE_MS)
    expect(await query(lab, EVER_FIRED)).toEqual([])
    expect(await query(lab, 'flannelette_dropped_packets_total{reason!~"link-local-or-multicast|kernel"} > 0')).toEqual(
      [],
    )
    const empty = (await emptyPanels(lab)).filter((title) => title !== 'Dropped, by reason')
    expect(empty).toEqual(['Path MTU', ...WIREGUARD_PANELS])
  },
)

test.concurrent('a network with WireGuard fills its panels', async (context) => {
  const lab = await scrapedLab(context, { name: 'encrypted', hosts: 2, kernel: [], backend: 'wireguard' }, [])
  await lab.pingAll({ count: 1 })
  await eventually(async () => {
    await pause(15_000)
    expect((await emptyPanels(lab)).filter((title) => WIREGUARD_PANELS.includes(title))).toEqual([])
  }, ALERT_LIMIT_MS)
})

/** Returns the titles of the dashboard's panels without data. Throws for an invalid query. */
async function emptyPanels(lab: Lab): Promise<string[]> {
  const dashboard = textOf('docs/deploy/grafana.json')
    .replaceAll('$instance', '.+')
    .replaceAll('$__rate_interval', '5m')
  const empty: string[] = []
  for (const { title, targets } of JSON.parse(dashboard).panels as { title: string; targets: { expr: string }[] }[]) {
    const series = await Promise.all(targets.map(({ expr }) => query(lab, expr)))
    if (series.flat().length === 0) empty.push(title)
  }
  return empty
}
