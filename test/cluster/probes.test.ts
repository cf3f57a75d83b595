// The liveness probe under real kubelets, on nodes where the port of /healthz belongs to an application: to a program of the
// host on node1, and to a pod on node2.
import { expect, test } from 'vitest'
import { HOST_ADDRESS, NODES } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { DAEMON_SET, installChart, rolledOut } from '../support/cluster/install.ts'
import { inNamespace, readyPods } from '../support/cluster/rollouts.ts'
import { until } from '../support/cluster/until.ts'
import { webPod, whoServer } from '../support/cluster/workloads.ts'

const PORT = 8081

const cluster = clusterUnderTest({}, async (started) => {
  started.startOn('node1', whoServer('application', '/run/application', PORT))
  const set = ['maxSurge=2', 'minReadySeconds=0', 'livenessProbe.periodSeconds=2', 'livenessProbe.failureThreshold=3']
  await installChart(started, { set })
  await rolledOut(started)
  await started.kubectl(['create', '--filename=-'], JSON.stringify(webPod('application', 'node2', PORT)))
  for (const node of NODES) {
    const request = ['busybox', 'wget', '-qO-', `http://${HOST_ADDRESS[node].ipv4}:${PORT}/cgi-bin/who`]
    await until(`the application on ${node}`, () => started.on(node, request))
  }
})

const restarts = async () => Object.values(await readyPods(cluster()))

test('the pods are updated beside the applications, and pass their probes for longer than one heartbeat lasts', async () => {
  await inNamespace(cluster(), 'rollout', 'restart', DAEMON_SET)
  await rolledOut(cluster())
  for (const node of NODES) {
    const [pod] = Object.keys(await readyPods(cluster(), node))
    const passed = new RegExp(`^prober_probe_total.*"${pod}".*"Liveness".*"successful"} (\\d+)`, 'm')
    await until(`twelve passed probes on ${node}`, async () => {
      const metrics = await cluster().read(`/api/v1/nodes/${node}/proxy/metrics/probes`)
      return Number(passed.exec(metrics)?.[1]) >= 12
    })
  }
  expect(await restarts()).toEqual([0, 0])
})

test('a container whose supervisor and daemon hang is restarted', async () => {
  for (const node of NODES) {
    // The search sees only the processes of this node.
    const pids = await cluster().on(node, ['pgrep', '--full', 'run --kube-subnet-mgr --supervise'])
    await cluster().on(node, ['kill', '-STOP', ...pids.trim().split('\n')])
  }
  await until('a restart on each node', async () => (await restarts()).join() === '1,1')
  expect(await inNamespace(cluster(), 'get', 'events')).toContain('the supervisor has shown no heartbeat')
})
