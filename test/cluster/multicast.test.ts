// Real programs find each other across three nodes under real kubelets: with the value of the chart, and with the DaemonSet of
// the relay beside flannel.
import { beforeEach, expect, test } from 'vitest'
import type { RelayReport } from '../../src/multicast/relay-report.ts'
import { THREE_NODES } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { flannelObjects, installFlanneld, manifestOf } from '../support/cluster/flannel-imitation.ts'
import { IMAGES } from '../support/cluster/images.ts'
import { inDaemonPod, installChart, NAMESPACE, type Pod, rolledOut } from '../support/cluster/install.ts'
import { until } from '../support/cluster/until.ts'
import { namespaceOfPod, webPod } from '../support/cluster/workloads.ts'
import { expectProgramsWork, programsObstacle } from '../support/multicast/programs.ts'

const RELAYS = 'daemonset/flannelette-multicast'
const VALUES = ['multicast.enabled=true', 'maxSurge=3', 'minReadySeconds=0']

const cluster = clusterUnderTest({ nodes: THREE_NODES }, async (started) => {
  await installChart(started, { set: VALUES })
  await rolledOut(started)
  for (const node of THREE_NODES) await started.kubectl(['create', '--filename=-'], JSON.stringify(webPod(node, node)))
})

beforeEach((context) => {
  const obstacle = programsObstacle()
  if (obstacle !== null) context.skip(obstacle)
})

/** Resolves with the report of one relay. */
async function expectMulticast(namespace: string): Promise<RelayReport> {
  const kubectl = (...words: string[]) => cluster().kubectl([`--namespace=${namespace}`, ...words])
  await kubectl('rollout', 'status', RELAYS, '--timeout=280s')
  const pods = THREE_NODES.map((node) => until(`the pod of ${node}`, () => namespaceOfPod(cluster(), node)))
  await expectProgramsWork(await Promise.all(pods))

  const selection = [`--namespace=${namespace}`, '--selector=app=flannelette-multicast']
  const { items } = await cluster().get<{ items: Pod[] }>(['pods', ...selection])
  expect(items.map(({ status }) => status.containerStatuses?.[0]?.restartCount)).toEqual([0, 0, 0])
  expect(await cluster().kubectl(['logs', ...selection])).not.toMatch(/multicast-(failed|firewall)/)
  return JSON.parse(await kubectl('exec', RELAYS, '--', 'flannelette', 'multicast', 'list', '--json'))
}

test('with multicast.enabled, after an update of daemons and relays', async () => {
  await installChart(cluster(), { set: [...VALUES, `image.tag=${IMAGES.next.split(':')[1]}`] })
  await rolledOut(cluster())
  const peer = { relay: 'ok', name: expect.stringMatching(/^node\d$/) }
  expect((await expectMulticast(NAMESPACE)).peers).toMatchObject([peer, peer])
  const { findings } = JSON.parse(await inDaemonPod(cluster(), 'node1', ['flannelette', 'doctor', '--json']))
  expect(JSON.stringify(findings)).not.toMatch(/mcast\d/)
})

test('with the DaemonSet of the relay beside flannel', async () => {
  await cluster().helm(['uninstall', 'flannelette', `--namespace=${NAMESPACE}`, '--cascade=foreground', '--wait'])
  await installFlanneld(cluster())
  await cluster().kubectl(['apply', '--filename=-'], manifestOf(flannelObjects('release')))
  await cluster().kubectl(['apply', '--filename=docs/deploy/multicast/daemonset.yaml'])
  await rolledOut(cluster())
  const peer = { relay: 'ok', name: null }
  expect((await expectMulticast('kube-system')).peers).toMatchObject([peer, peer])
})
