// The dashboard of docs/deploy/ in a real Prometheus that scrapes labs with the example configuration.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, type TestContext, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { inNamespace } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { outputOn } from '../../support/lab/lab-under-test.ts'
import { needPromtool } from '../../support/lab/promtool.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const SCRAPED = { timeout: 180_000, interval: 3000 }
const WIREGUARD_PANELS = ['WireGuard handshakes', 'WireGuard traffic']

beforeEach(needPromtool)

test('a quiet network fills the dashboard', async (context) => {
  const lab = await scrapedLab(context, { name: 'dashboard', kernel: ['host3'] })
  await lab.pingAll({ count: 1 })
  const empty = async () => (await emptyPanels(lab)).filter((title) => title !== 'Dropped, by reason')
  await expect.poll(empty, SCRAPED).toEqual(['Path MTU', ...WIREGUARD_PANELS])
})

test('a network with WireGuard fills its panels', async (context) => {
  const lab = await scrapedLab(context, { name: 'encrypted', hosts: 2, backend: 'wireguard' })
  await lab.pingAll({ count: 1 })
  const empty = async () => (await emptyPanels(lab)).filter((title) => WIREGUARD_PANELS.includes(title))
  await expect.poll(empty, SCRAPED).toEqual([])
})

/** Starts a lab, and on its host1 a Prometheus with the example configuration. Resolves once all nodes were scraped. */
async function scrapedLab({ onTestFinished }: TestContext, options: Partial<LabOptions>) {
  const daemonArguments = ['--metrics-address=0.0.0.0:9401']
  const lab = await Lab.up({ pods: 1, daemonArguments, ...options })
  onTestFinished(async () => void (await lab.down()))
  const directory = mkdtempSync(join(tmpdir(), 'flannelette-prometheus-'))
  const config = parse(textOf('docs/deploy/prometheus.yaml'))
  config.scrape_configs[0].static_configs[0].targets = lab.hosts.map(({ underlayAddress }) => `${underlayAddress}:9401`)
  // A rate needs two scrapes.
  config.global.scrape_interval = '2s'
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
  await expect.poll(() => query(lab, 'flannelette_node_ready == 1'), SCRAPED).toHaveLength(lab.hosts.length)
  return lab
}

/** Returns the labels of each series of an instant query. */
async function query(lab: Lab, expression: string): Promise<Record<string, string>[]> {
  const url = `http://127.0.0.1:9090/api/v1/query?${new URLSearchParams({ query: expression })}`
  const answer = await outputOn(lab, 'host1', 'busybox', 'wget', '-qO-', url)
  const series: { metric: Record<string, string> }[] = JSON.parse(answer).data.result
  return series.map(({ metric }) => metric)
}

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
