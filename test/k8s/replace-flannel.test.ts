// "Replace flannel" and its undo, as the manual prints them, against kube-apiserver. test/cluster runs them with kubelets.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import {
  type FlannelForm,
  flannelObjects,
  manifestOf,
  writeFlannelChart,
} from '../support/cluster/flannel-imitation.ts'
import { codeBlocks } from '../support/docs/code-blocks.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { ADMIN_TOKEN, type ApiObject } from '../support/kubernetes/api-model.ts'
import { CHART } from '../support/kubernetes/helm.ts'
import { expectBoundToOwnNode } from '../support/kubernetes/node-policy.ts'
import { MANIFESTS, shippedObject } from '../support/kubernetes/objects.ts'
import { realServerUnderTest, runTool, TOOLS } from '../support/kubernetes/real-server.ts'
import { asOperator, operatorFolder, replaceSteps } from '../support/kubernetes/replace-steps.ts'
import { textOf } from '../support/rules/source-tree.ts'

const server = realServerUnderTest()
const KEY = `${'B'.repeat(42)}A=`
const ENCRYPTED = { Type: 'wireguard', PSK: KEY }
const ENCRYPTING_VALUES = { flannel: { backend: 'wireguard', psk: KEY }, netpol: { enabled: true } }

let folder: string
beforeEach(() => {
  folder = operatorFolder(temporaryDirectory())
})

const kubectl = (words: string[], input?: string) =>
  runTool(server(), 'kubectl', ['-n', 'kube-flannel', ...words], input)
const helm = (words: string[], input?: string) => runTool(server(), 'helm', ['-n', 'kube-flannel', ...words], input)
const read = (name: string): ApiObject => JSON.parse(kubectl(['get', name, '--output=json']))
const daemonSet = () => read('daemonset/kube-flannel-ds').spec
const network = () => JSON.parse(read('configmap/kube-flannel-cfg').data['net-conf.json'])
const containerNames = () => daemonSet().template.spec.containers.map(({ name }: ApiObject) => name)

/** Runs commands of the manual. No controller runs here, so `rollout status` must not wait. */
function follow(commands: string) {
  const [program, ...words] = asOperator(folder, commands.replace(/rollout status .*/g, '$& --watch=false'))
  const env = {
    PATH: `${TOOLS}:${process.env.PATH}`,
    HOME: server().files.directory,
    KUBECONFIG: server().kubeconfig(undefined, ADMIN_TOKEN),
  }
  const { status, stdout, stderr } = spawnSync(program, words, { env, encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

function expectSuccess(commands: string): void {
  const { status, output } = follow(commands)
  expect(status, output).toBe(0)
}

function applyFlannel(objects: ApiObject[]): void {
  kubectl(['apply', '-f', `${MANIFESTS}/namespace.yaml`])
  kubectl(['apply', '-f', '-'], manifestOf(objects))
  onTestFinished(() => void kubectl(['delete', '-f', '-'], manifestOf(objects)))
}

function installFlannelChart(objects: ApiObject[], values: object): void {
  kubectl(['apply', '-f', `${MANIFESTS}/namespace.yaml`])
  helm(['install', 'flannel', writeFlannelChart(folder, objects), '--values=-'], JSON.stringify(values))
  onTestFinished(() => void helm(['uninstall', 'flannel']))
}

/** Returns flannel's objects after `edit` has changed the spec of its pod. */
function edited(form: FlannelForm, edit: (pod: ApiObject) => void): ApiObject[] {
  const objects = flannelObjects(form)
  edit(objects.find(({ kind }) => kind === 'DaemonSet')!.spec.template.spec)
  return objects
}

describe('with kubectl', () => {
  const steps = replaceSteps('kubectl')
  afterEach(() => void kubectl(['delete', '--ignore-not-found', '-f', `${MANIFESTS}/node-policy.yaml`]))

  test.for<FlannelForm>(['release', 'repository'])(
    'the DaemonSet of the %s is replaced, updated and restored, and its encryption stays',
    (form) => {
      applyFlannel(flannelObjects(form, { backend: ENCRYPTED }))
      const before = daemonSet()
      expectSuccess(steps.replace)
      const { selector, ...ours } = shippedObject('DaemonSet').spec
      expect(daemonSet()).toMatchObject({ ...ours, selector: before.selector })
      expect(daemonSet().template.spec.containers[0].ports).toBeUndefined()
      expect(network().Backend).toEqual(ENCRYPTED)
      expectSuccess(steps.replace.replace(/\n.*(?=kubectl patch --local)/s, '\n'))
      expectSuccess(steps.undo)
      expect(daemonSet()).toEqual(before)
    },
  )

  test('a DaemonSet with another name, namespace, selector and name of its container is replaced and restored', () => {
    const [config, flannel] = edited('repository', (pod) => Object.assign(pod.containers[0], { name: 'cni' })).slice(-2)
    config!.metadata.namespace = 'kube-system'
    flannel!.metadata = { name: 'kube-flannel', namespace: 'kube-system' }
    flannel!.spec.selector.matchLabels = { app: 'pod-network' }
    flannel!.spec.template.metadata.labels = { app: 'pod-network' }
    const inSystem = (words: string[], input?: string) => kubectl([...words, '--namespace=kube-system'], input)
    const spec = () => JSON.parse(inSystem(['get', 'daemonset/kube-flannel', '--output=json'])).spec
    inSystem(['apply', '-f', '-'], manifestOf([config!, flannel!]))
    const before = spec()
    expectSuccess(steps.replace.replace(/namespace=\S+ name=\S+/, 'namespace=kube-system name=kube-flannel'))
    expect(spec().template.spec).toMatchObject(shippedObject('DaemonSet').spec.template.spec)
    expect(read('validatingadmissionpolicy/flannelette').spec.matchConditions[0].expression).toContain(
      ':kube-system:flannel',
    )
    expectSuccess(steps.undo)
    expect(spec()).toEqual(before)
  })

  test.for<[string, () => ApiObject[]]>([
    ['"ipsec" is not supported', () => flannelObjects('release', { backend: { Type: 'ipsec', PSK: KEY } })],
    ['LOST: the container kube-network-policies', () => flannelObjects('chart', { hasNetpol: true })],
    [
      'LOST: the init container more',
      () => edited('release', (pod) => pod.initContainers.push({ name: 'more', image: 'a' })),
    ],
    ['LOST: the argument --iface=eth1', () => edited('release', (pod) => pod.containers[0].args.push('--iface=eth1'))],
    ['LOST: the argument -iface=eth1', () => edited('chart', (pod) => pod.containers[0].command.push('-iface=eth1'))],
    [
      'LOST: the variable FLANNELD_IFACE',
      () => edited('release', (pod) => pod.containers[0].env.push({ name: 'FLANNELD_IFACE', value: 'eth1' })),
    ],
    [
      'LOST: the host path /usr/lib/cni',
      () => edited('release', (pod) => Object.assign(pod.volumes[2].hostPath, { path: '/usr/lib/cni' })),
    ],
  ])('the steps stop before the change with: %s', ([message, objects]) => {
    applyFlannel(objects())
    const before = daemonSet()
    const { status, output } = follow(steps.replace)
    expect(output).toContain(message)
    expect(status).not.toBe(0)
    expect(daemonSet()).toEqual(before)
  })

  test("the comparison accepts the chart's DaemonSet for network policies, and no copy of flannel's", () => {
    const flannel = flannelObjects('chart', { hasNetpol: true }).at(-1)!
    const copied = shippedObject('DaemonSet')
    copied.spec.template.spec.containers.push(flannel.spec.template.spec.containers[1])
    const compare = (replacement: ApiObject, policyFile = '') => {
      writeFileSync(`${folder}/old.json`, JSON.stringify(flannel))
      writeFileSync(`${folder}/new.json`, JSON.stringify(replacement))
      return follow(`sh docs/deploy/compare-daemonsets.sh old.json new.json ${policyFile}`)
    }
    expect(compare(copied)).toEqual({ status: 1, output: expect.stringContaining('LOST: all network policies') })
    const [generate] = codeBlocks(textOf('docs/kubernetes.md'), 'sh').filter((block) => block.includes('netpol.yaml'))
    expectSuccess(generate!.replace('kubectl apply', 'kubectl apply --dry-run=server'))
    expect(compare(shippedObject('DaemonSet'), 'netpol.yaml').status).toBe(0)
    expect(compare(shippedObject('DaemonSet'), 'new.json').status).toBe(1)
    expect(compare(shippedObject('ConfigMap'))).toEqual({ status: 2, output: 'new.json holds no DaemonSet\n' })
    expect(follow('sh docs/deploy/compare-daemonsets.sh missing.json old.json').status).toBe(2)
  })
})

describe('with Helm', () => {
  const steps = replaceSteps('Helm')
  const mayGetPods = () =>
    read('clusterrole/flannelette').rules.some(({ resources }: ApiObject) => resources.includes('pods'))

  test('the release is upgraded with its encryption and its network policies, and rolled back', async () => {
    installFlannelChart(flannelObjects('chart', { backend: ENCRYPTED, hasNetpol: true }), ENCRYPTING_VALUES)
    const before = { daemonSet: daemonSet(), network: network() }
    expectSuccess(steps.replace)
    expect(daemonSet().template.spec.containers[0].command).toEqual(['flannelette', 'run'])
    expect(containerNames()).toEqual(['kube-flannel'])
    expect(read('daemonset/flannelette-netpol').spec.template.spec.containers[0].name).toBe('kube-network-policies')
    expect(network().Backend).toEqual(ENCRYPTED)
    await expectBoundToOwnNode(server(), 'kube-flannel')
    expectSuccess(steps.undo)
    expect(kubectl(['get', 'validatingadmissionpolicies', '--output=name'])).toBe('')
    expect({ daemonSet: daemonSet(), network: network() }).toEqual(before)
  })

  test('flanneld may read its pod until the last one is replaced', () => {
    const upgradeAfter = (updatedNumberScheduled: number) => {
      const patch = JSON.stringify({ status: { desiredNumberScheduled: 2, updatedNumberScheduled } })
      kubectl(['patch', 'daemonset/kube-flannel-ds', '--subresource=status', '--patch', patch])
      helm(['upgrade', 'flannel', CHART])
    }
    installFlannelChart(flannelObjects('chart'), {})
    expectSuccess(steps.replace)
    expect(mayGetPods()).toBe(true)
    upgradeAfter(1)
    expect(mayGetPods()).toBe(true)
    upgradeAfter(2)
    expect(mayGetPods()).toBe(false)
  })

  test('an upgrade that forgets the values of the release names what it would lose, and changes nothing', () => {
    installFlannelChart(flannelObjects('chart', { backend: ENCRYPTED, hasNetpol: true }), ENCRYPTING_VALUES)
    const before = daemonSet()
    const { status, output } = follow(steps.replace.replace(' -f my-values.yaml', ''))
    expect(status).toBe(1)
    for (const loss of ['all network policies', 'the backend wireguard', 'Backend.PSK']) expect(output).toContain(loss)
    expect(output).not.toContain(KEY)
    expect(daemonSet()).toEqual(before)
    expect(network().Backend).toEqual(ENCRYPTED)
  })

  test('what was added to the objects by hand stops the steps', () => {
    const objects = edited('chart', (pod) => {
      pod.containers.push({ name: 'exporter', image: 'a' })
      pod.containers[0].args.push('--iface=eth1')
    })
    const { data } = objects.find(({ kind }) => kind === 'ConfigMap')!
    data['net-conf.json'] = JSON.stringify({ network: '10.244.0.0/16', backend: { type: 'vxlan', port: 4789 } })
    data['cni-conf.json'] = JSON.stringify({ name: 'cbr0', plugins: [{ type: 'flannel' }, { type: 'cilium-cni' }] })
    installFlannelChart(objects, {})
    const { status, output } = follow(steps.replace)
    expect(status).toBe(1)
    const losses = output.split('would lose:\n')[1]!.match(/(?<=^ {2})[^:]+/gm)
    expect(losses).toEqual([
      'the argument --iface=eth1',
      'the container exporter',
      'backend.port of net-conf.json',
      'its cni-conf.json',
    ])
  })
})
