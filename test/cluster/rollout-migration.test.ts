// Rollouts from and back to DaemonSets that cannot take over: that of the last release, and flannel's.
import { expect, test } from 'vitest'
import { NODES } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { flannelDaemonSet, RECREATED } from '../support/cluster/flannel-imitation.ts'
import { IMAGES, RELEASE_DEPLOY } from '../support/cluster/images.ts'
import { applyKustomization, DAEMON_SET, daemonPods, rolledOut } from '../support/cluster/install.ts'
import { hurry, inNamespace, pingsLostDuring, readyPods, statusOn } from '../support/cluster/rollouts.ts'
import { until } from '../support/cluster/until.ts'

const cluster = clusterUnderTest({ withRelease: true }, async (started) => {
  await applyKustomization(started, { deploy: RELEASE_DEPLOY, image: IMAGES.release })
  await rolledOut(started)
})

const kubectl = (...words: string[]) => inNamespace(cluster(), ...words)
const onNodes = (...argv: string[]) => Promise.all(NODES.map((node) => cluster().on(node, argv)))
const deviceKinds = async () =>
  (await onNodes('ip', '-json', '-details', 'link', 'show', 'flannel.1')).map(
    (text) => JSON.parse(text)[0].linkinfo.info_kind,
  )

async function undo(): Promise<void> {
  await hurry(cluster())
  await kubectl('rollout', 'undo', DAEMON_SET)
  await rolledOut(cluster())
}

test('the update from the last release loses no ping, and its undo completes', async () => {
  const update = () => applyKustomization(cluster()).then(() => rolledOut(cluster()))
  expect(await pingsLostDuring(cluster(), 'update from the last release', update)).toBe(0)
  expect(Object.values(await readyPods(cluster()))).toEqual([0, 0])
  await pingsLostDuring(cluster(), 'undo to the last release', undo)
  expect(await kubectl('get', 'pods', '--output=jsonpath={.items[*].spec.containers[0].image}')).toBe(
    `${IMAGES.release} ${IMAGES.release}`,
  )
})

test('a running flanneld is replaced without making its device again, and the undo completes', async () => {
  await kubectl('delete', DAEMON_SET, '--cascade=foreground')
  await onNodes('rm', '-r', '/var/lib/flannelette')
  await cluster().kubectl(['create', '--filename=-'], JSON.stringify(flannelDaemonSet()))
  await rolledOut(cluster())
  expect(await deviceKinds()).toEqual(['vxlan', 'vxlan'])
  const flannelPods = await daemonPods(cluster())
  const flannelLogs = flannelPods.map(({ metadata }) => kubectl('logs', '--follow', metadata.name))
  await pingsLostDuring(cluster(), 'replacing flannel', async () => {
    await cluster().kubectl(['replace', '--filename=docs/deploy/kubernetes/daemonset.yaml'])
    await rolledOut(cluster())
  })
  expect((await Promise.all(flannelLogs)).join()).not.toContain(RECREATED)
  expect(await deviceKinds()).toEqual(['tun', 'tun'])
  expect(Object.values(await readyPods(cluster()))).toEqual([0, 0])
  for (const node of NODES) {
    const readyz = () => cluster().on(node, ['busybox', 'wget', '-qO-', 'http://127.0.0.1:8081/readyz'])
    await until('the port that flanneld had', async () => (await readyz()).includes('flanneld is ready'))
    expect((await statusOn(cluster(), node)).dataplane).toBe('userspace')
  }
  await pingsLostDuring(cluster(), 'undo to flannel', async () => {
    await undo()
    await until("flannel's devices", async () => (await deviceKinds()).join() === 'vxlan,vxlan')
  })
})
