// Updates of the DaemonSet and faults of its daemon under real kubelets, as two pods of a dual-stack cluster notice them.
// The tests run in their order: each leaves a cluster that forwards.
import { expect, test } from 'vitest'
import { NODES } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { IMAGES } from '../support/cluster/images.ts'
import {
  applyKustomization,
  DAEMON_SET,
  daemonLogs,
  daemonPods,
  inDaemonPod,
  installChart,
  NAMESPACE,
  rolledOut,
} from '../support/cluster/install.ts'
import { hurry, inNamespace, pingsLostDuring, readyPods, statusOn } from '../support/cluster/rollouts.ts'
import { until } from '../support/cluster/until.ts'

const cluster = clusterUnderTest({ families: ['ipv4', 'ipv6'] }, async (started) => {
  await applyKustomization(started)
  await rolledOut(started)
})

const kubectl = (...words: string[]) => inNamespace(cluster(), ...words)
const restart = () => kubectl('rollout', 'restart', DAEMON_SET)
const undo = () => kubectl('rollout', 'undo', DAEMON_SET)
const podNames = async () => (await daemonPods(cluster())).map(({ metadata }) => metadata.name)
const logs = (container: string) => daemonLogs(cluster(), container)
const config = async () => (await cluster().get(['configmap/kube-flannel-cfg', `--namespace=${NAMESPACE}`])).data
const setConfig = (data: object) => kubectl('patch', 'configmap/kube-flannel-cfg', '--patch', JSON.stringify({ data }))

/** Waits for the rollout of a change, which must replace every pod without a restart of a container. */
async function rollOut(change: () => Promise<unknown>): Promise<void> {
  const before = await podNames()
  await change()
  await rolledOut(cluster())
  const after = await readyPods(cluster())
  expect(Object.values(after)).toEqual([0, 0])
  expect(Object.keys(after).filter((name) => before.includes(name))).toEqual([])
}

test('an update of the manifests to another image and its undo lose no ping', async () => {
  const lost = await pingsLostDuring(cluster(), '2 rollouts with kustomize', async () => {
    await rollOut(() => applyKustomization(cluster(), { image: IMAGES.next }))
    await hurry(cluster())
    await rollOut(undo)
  })
  expect(lost).toBe(0)
  // The pod has its own registry, in which the daemon that has taken over must be found.
  const [pod] = await daemonPods(cluster(), 'node1')
  const cleanup = ['sh', '-c', 'flannelette cleanup --dry-run --state-dir=/nowhere 2>&1']
  expect(await kubectl('exec', pod!.metadata.name, '--', ...cleanup)).toContain('the daemon of /var/lib/flannelette')
})

// failed-changes.test.ts has the faults that can be made with the values of the chart.
test('an invalid network config or CNI config leaves the old pods forwarding, and loses no ping', async () => {
  const pods = await readyPods(cluster())
  const good = await config()
  const cniConfig = () => cluster().on('node1', ['cat', '/etc/cni/net.d/10-flannel.conflist'])
  const installed = await cniConfig()
  const logSays = (container: string, text: string) => until(text, async () => (await logs(container)).includes(text))
  const restartWith = async (file: string, from: string, to: string) => {
    await setConfig({ [file]: good[file].replace(from, to) })
    await restart()
  }
  const faults = [
    async () => {
      await restartWith('net-conf.json', '/16', '/99')
      await logSays('kube-flannel', 'Network must be an IPv4 prefix')
      // The old daemons must see the config too. The kubelet renews their file after a minute, or when their pod changes.
      await kubectl('annotate', 'pods', ...Object.keys(pods), 'config=invalid')
      await logSays('kube-flannel', '10.244.0.0/99')
    },
    () => restartWith('cni-conf.json', 'portmap', 'portmop').then(() => logSays('install-cni', 'portmop is not in')),
  ]
  const lost = await pingsLostDuring(cluster(), 'two bad rollouts', async () => {
    for (const fault of faults) {
      await fault()
      expect(await readyPods(cluster())).toEqual(pods)
      await undo()
      await rolledOut(cluster())
      await setConfig(good)
    }
  })
  expect(lost).toBe(0)
  expect([await readyPods(cluster()), await cniConfig()]).toEqual([pods, installed])
})

test('a daemon that is killed five times or stopped is replaced without a restart of its container', async () => {
  const pods = await readyPods(cluster())
  const backOffs = async () => (await logs('kube-flannel')).match(/.*\n.*daemon-start-failed.*/g) ?? []
  const backOffsBefore = await backOffs()
  const signal = async (name: string) => {
    const { pid } = await statusOn(cluster(), 'node2')
    await inDaemonPod(cluster(), 'node2', ['sh', '-c', `kill -${name} ${pid}`])
    await until('the next daemon', async () => {
      const status = await statusOn(cluster(), 'node2')
      return status.pid !== pid && status.health.ready
    })
  }
  await pingsLostDuring(cluster(), 'five times SIGKILL', async () => {
    for (let round = 0; round < 5; round++) await signal('KILL')
  })
  await pingsLostDuring(cluster(), 'SIGSTOP', () => signal('STOP'))
  await until('ready pods', async () => Object.keys(await readyPods(cluster())).length === NODES.length)
  expect(await readyPods(cluster())).toEqual(pods)
  expect(await backOffs()).toEqual(backOffsBefore)
})

test('a changed network config, which cannot be taken over, is applied', async () => {
  const network = JSON.parse((await config())['net-conf.json'])
  await pingsLostDuring(cluster(), 'a changed network config', async () => {
    await setConfig({ 'net-conf.json': JSON.stringify({ ...network, Backend: { Type: 'vxlan', Port: 4789 } }) })
    await rollOut(restart)
  })
  for (const node of NODES) expect((await statusOn(cluster(), node)).node.port).toBe(4789)
})

test('a restart of the chart, an upgrade to another image with a new flag, and its rollback lose no ping', async () => {
  const objects = [
    'daemonsets,configmaps,serviceaccounts,clusterroles,clusterrolebindings',
    '--selector=k8s-app=flannel',
  ]
  await kubectl('delete', ...objects, '--cascade=foreground')
  const upgrade = (...set: string[]) => installChart(cluster(), { set: ['maxSurge=2', 'minReadySeconds=0', ...set] })
  const rollBack = () => cluster().helm(['rollback', 'flannelette', `--namespace=${NAMESPACE}`])
  await upgrade()
  await rolledOut(cluster())
  const lost = await pingsLostDuring(cluster(), '3 rollouts with Helm', async () => {
    await rollOut(restart)
    await rollOut(() => upgrade('image.tag=next', 'args={--ip-masq,--peer-keepalive=30}'))
    expect((await statusOn(cluster(), 'node1')).keepaliveSeconds).toBe(30)
    await rollOut(rollBack)
  })
  expect(lost).toBe(0)
})
