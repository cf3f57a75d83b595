// Rollouts from and back to other DaemonSets: that of the last release, and flannel's by the manual.
import { describe, expect, test } from 'vitest'
import { NODES } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import {
  type FlannelForm,
  flannelObjects,
  installFlanneld,
  manifestOf,
  RECREATED,
  writeFlannelChart,
} from '../support/cluster/flannel-imitation.ts'
import { IMAGES, RELEASE_DEPLOY } from '../support/cluster/images.ts'
import { applyKustomization, DAEMON_SET, daemonPods, NAMESPACE, rolledOut } from '../support/cluster/install.ts'
import { enforcesPolicies, importNetpolImage, policyGapsDuring, queueOf } from '../support/cluster/netpol-imitation.ts'
import { hurry, inNamespace, pingsLostDuring, readyPods, statusOn } from '../support/cluster/rollouts.ts'
import { until } from '../support/cluster/until.ts'
import { CHART } from '../support/kubernetes/helm.ts'
import { asOperator, operatorFolder, replaceSteps } from '../support/kubernetes/replace-steps.ts'

const cluster = clusterUnderTest({ withRelease: true }, async (started) => {
  await applyKustomization(started, { deploy: RELEASE_DEPLOY, image: IMAGES.release })
  await installFlanneld(started)
  await importNetpolImage(started)
  for (const node of NODES) {
    // The manual names this registry.
    const names = [`docker.io/library/${IMAGES.current}`, `registry.example/${IMAGES.current}`]
    await started.on(node, ['ctr', '--namespace=k8s.io', 'images', 'tag', ...names])
  }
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

/** Removes what the last test has installed. The nodes keep their devices and files. */
async function removeObjects(): Promise<void> {
  await kubectl('delete', DAEMON_SET, '--cascade=foreground')
  const roles = ['flannel', 'flannelette'].flatMap((name) => [`clusterrole/${name}`, `clusterrolebinding/${name}`])
  await kubectl('delete', '--ignore-not-found', 'configmap/kube-flannel-cfg', 'serviceaccount/flannel', ...roles)
}

/** Waits until the pods of flannel's chart or of ours enforce the policies, and not the pods that they replace. */
async function awaitPolicies(): Promise<void> {
  await until('the end of the replaced pods', async () => {
    const pods = await kubectl('get', 'pods')
    return pods.match(/^kube-flannel-ds-/gm)?.length === NODES.length && !pods.includes('Terminating')
  })
  for (const node of NODES) await until(`the policies of ${node}`, () => enforcesPolicies(cluster(), node))
}

async function expectFlannel(): Promise<void> {
  await rolledOut(cluster())
  expect(await deviceKinds()).toEqual(['vxlan', 'vxlan'])
}

/** Follows the steps of the manual and their undo, and calls `check` after each. */
async function replaceAndUndo(tool: 'kubectl' | 'Helm', form: FlannelForm, check = async () => {}): Promise<void> {
  const steps = replaceSteps(tool)
  const folder = operatorFolder(cluster().folder)
  await expectFlannel()
  const flannelLogs = (await daemonPods(cluster())).map(({ metadata }) =>
    kubectl('logs', '--follow', '--container=kube-flannel', metadata.name),
  )
  await pingsLostDuring(cluster(), `replacing flannel of the ${form}`, async () => {
    await cluster().on('control', asOperator(folder, steps.replace))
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
  await check()

  await pingsLostDuring(cluster(), `undo to flannel of the ${form}`, async () => {
    await cluster().on('control', asOperator(folder, steps.undo))
    await expectFlannel()
  })
  await check()
}

describe('"Replace flannel" and its undo run as printed', () => {
  test('from the manifest of a release, on nodes that have never run flannelette', async () => {
    await removeObjects()
    await onNodes('rm', '-r', '/var/lib/flannelette')
    await cluster().kubectl(['apply', '--filename=-'], manifestOf(flannelObjects('release')))
    await replaceAndUndo('kubectl', 'release')
  })

  test('from the manifest of the repository, on nodes with the state of an earlier attempt', async () => {
    await removeObjects()
    await cluster().kubectl(['apply', '--filename=-'], manifestOf(flannelObjects('repository')))
    await replaceAndUndo('kubectl', 'repository')
  })

  test('from the chart, and the network policies are enforced after both', async () => {
    await removeObjects()
    const chart = writeFlannelChart(cluster().folder, flannelObjects('chart', { hasNetpol: true }))
    await cluster().helm(['install', 'flannel', chart, `--namespace=${NAMESPACE}`, '--set=netpol.enabled=true'])
    await replaceAndUndo('Helm', 'chart', awaitPolicies)
  })
})

test('an update of the chart never suspends the network policies', async () => {
  const upgrade = async (...values: string[]) => {
    const settings = ['netpol.enabled=true', ...values].map((value) => `--set=${value}`)
    await cluster().helm(['upgrade', 'flannel', CHART, `--namespace=${NAMESPACE}`, ...settings])
    await rolledOut(cluster())
  }
  await upgrade()
  await awaitPolicies()
  const daemons = async () => (await daemonPods(cluster())).map(({ metadata }) => metadata.name)
  const queues = () => Promise.all(NODES.map((node) => queueOf(cluster(), node)))
  const before = { daemons: await daemons(), queues: await queues() }

  await upgrade('args={--ip-masq,--v=1}')
  expect((await daemons()).filter((name) => before.daemons.includes(name))).toEqual([])
  expect(await queues()).toEqual(before.queues)
})

test('the policies resume after the upgrade from the chart of the oldest peer, and after its rollback', async () => {
  const helm = (...words: string[]) => cluster().helm([...words, `--namespace=${NAMESPACE}`])
  const daemonSets = () => kubectl('get', 'daemonsets', '--output=jsonpath={.items[*].metadata.name}')
  const change = async (what: string, ...words: string[]) => {
    const gapsMs = await policyGapsDuring(cluster(), async () => {
      await helm(...words)
      await rolledOut(cluster())
      await awaitPolicies()
    })
    console.log(`${what}: no policies for ${gapsMs.join(' and ')} ms`)
  }
  await helm('uninstall', 'flannel', '--cascade=foreground', '--wait')
  const ofRelease = [`${RELEASE_DEPLOY}/helm`, `--set-string=image.tag=${IMAGES.release.split(':')[1]}`]
  await change('installation', 'install', 'flannel', ...ofRelease, '--set=netpol.enabled=true')

  await change('upgrade', 'upgrade', 'flannel', CHART, '--set=netpol.enabled=true')
  expect(await daemonSets()).toBe('flannelette-netpol kube-flannel-ds')
  await change('rollback', 'rollback', 'flannel')
  expect(await daemonSets()).toBe('flannelette-netpol kube-flannel-ds')
})
