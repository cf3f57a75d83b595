// docs/deploy against kube-apiserver, kubectl and helm; the DaemonSet's pod on two hosts.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { checkNetworkConfig } from '../../src/config/check-network-config.ts'
import { attempt, run } from '../../src/host/command.ts'
import { execIn, ownNamespace } from '../support/host/own-namespace.ts'
import type { ApiObject } from '../support/kubernetes/api-model.ts'
import { ClusterNetwork, expectPing } from '../support/kubernetes/cluster-network.ts'
import { addPod } from '../support/kubernetes/cni-runtime.ts'
import { renderChart } from '../support/kubernetes/helm.ts'
import { expectBoundToOwnNode } from '../support/kubernetes/node-policy.ts'
import { MANIFESTS, parseObjects, shippedObjects } from '../support/kubernetes/objects.ts'
import { startPod } from '../support/kubernetes/pod-runner.ts'
import { realServerUnderTest, runTool } from '../support/kubernetes/real-server.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const server = realServerUnderTest()
const apply = () =>
  runTool(server(), 'kubectl', ['apply', '--validate=strict', '--warnings-as-errors', '-k', MANIFESTS])
const render = (...values: string[]) =>
  runTool(server(), 'helm', [
    'template',
    '-n',
    'kube-flannel',
    '--kube-version=1.34',
    '--api-versions=admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy',
    `${MANIFESTS}/../helm`,
    ...values.map((value) => `--set=${value}`),
  ])

test('helm installs the chart, which binds each pod to its Node, and uninstalls it', async () => {
  const helm = (...words: string[]) => runTool(server(), 'helm', [...words, '-n', 'network'])
  const kinds = 'daemonsets,validatingadmissionpolicies,validatingadmissionpolicybindings'
  const installed = () => runTool(server(), 'kubectl', ['get', kinds, '-A', '-o', 'name'])
  helm('install', 'flannelette', `${MANIFESTS}/../helm`, '--create-namespace', '--set=updateStrategy=OnDelete')
  expect(installed()).toContain('kube-flannel-ds')
  await expectBoundToOwnNode(server(), 'network')
  helm('uninstall', 'flannelette')
  expect(installed()).toBe('')
})

test('a server without admission policies gets none from the chart', () => {
  expect(renderChart().objects.filter(({ kind }) => kind.includes('Admission'))).toEqual([])
})

test('the manifests bind each pod to its Node', async () => {
  apply()
  await expectBoundToOwnNode(server(), 'kube-flannel')
})

test('the chart gives the manifests by default', () => {
  const comparable = (objects: ApiObject[]) =>
    objects
      .filter(({ kind }) => kind !== 'Namespace')
      .map((object) => {
        for (const [file, text] of Object.entries<string>(object.data ?? {})) object.data[file] = JSON.parse(text)
        delete object.spec?.template?.metadata.annotations['checksum/config']
        return object
      })
      .sort((a, b) => a.kind.localeCompare(b.kind))
  expect(comparable(parseObjects(render()))).toEqual(comparable(shippedObjects()))
})

test.for([
  [
    'podCidrv6=fd00:10:244::/48',
    'enableNFTables=true',
    'privileged=true',
    'cni.installPlugin=false',
    'args={--iface=eth1}',
  ],
  [
    'podCidr=',
    'podCidrv6=fd00:10:244::/48',
    'backend.Type=host-gw',
    'image.tag=7',
    'imagePullSecrets[0].name=a',
    'healthzPort=9',
    'env[0].name=AWS_ENDPOINT_URL_EC2',
    'env[0].value=http://127.0.0.1:9',
    'envFrom[0].secretRef.name=keys',
  ],
])('the server and the daemon accept the chart with %j', (values) => {
  apply()
  const objects = render(...values)
  runTool(server(), 'kubectl', ['replace', '--dry-run=server', '--validate=strict', '-f', '-'], objects)
  const { data } = parseObjects(objects).find(({ kind }) => kind === 'ConfigMap')!
  expect(checkNetworkConfig(data['net-conf.json'])).toMatchObject({
    findings: [],
    derived: { IPv6Network: 'fd00:10:244::/48' },
  })
})

test('the pods of the DaemonSet install the plugin and become ready; pods of two hosts reach each other', async () => {
  apply()
  const daemonSet = await server().call('GET', '/apis/apps/v1/namespaces/kube-flannel/daemonsets/kube-flannel-ds')
  const { readinessProbe, livenessProbe } = daemonSet.spec.template.spec.containers[0]
  const network = await ClusterNetwork.around(server())
  const nodes = []
  for (const host of [await network.host(1), await network.host(2)]) {
    execIn(host.namespace, 'ip', 'route', 'add', 'default', 'via', '192.0.2.254')
    const { root, start, exec } = await startPod(server(), daemonSet, host)
    const daemon = start()
    await daemon.logged('ready')
    await expect.poll(() => exec(readinessProbe.exec.command)).toMatchObject({ exitCode: 0 })
    expect(await exec(livenessProbe.exec.command)).toMatchObject({ exitCode: 0 })
    for (const path of ['/healthz', '/readyz']) {
      const url = `http://${host.address}:8081${path}`
      expect(
        await run([process.execPath, '-e', `fetch('${url}').then(({ status }) => console.log('' + status))`], host),
      ).toBe('200\n')
    }
    expect(execIn(host.namespace, 'iptables-save')).toContain('MASQUERADE')
    const { name, cniVersion, plugins } = JSON.parse(readFileSync(`${root}/etc/cni/net.d/10-flannel.conflist`, 'utf8'))
    const files = {
      subnetFile: `${root}/run/flannel/subnet.env`,
      dataDir: `${root}/saved`,
      ipam: { dataDir: `${root}/ipam` },
    }
    const namespace = ownNamespace()
    const config = { name, cniVersion, ...plugins[0], ...files }
    const address = await addPod({ host, pod: namespace, plugin: `${root}/opt/cni/bin/${plugins[0].type}`, config })
    nodes.push({ host, namespace, address, daemon, start, root })
  }
  const [first, second] = nodes
  await expectPing(first!, second!.address)
  expect(first!.daemon.warnings).toEqual([])
  expect(JSON.parse(readFileSync(`${first!.root}/var/lib/flannelette/status.json`, 'utf8')).launch).toMatchObject({
    pod: 'pod-of-node1',
  })

  const cleanup = await attempt(
    flannelette('cleanup', '--dry-run', '--state-dir', `${first!.root}/var/lib/flannelette`),
    first!.host,
  )
  expect(cleanup.stderr).toMatch(/a daemon runs on this host\. Stop the daemon first/)

  await server().stop()
  await first!.daemon.end('SIGKILL')
  await first!.start().logged('degraded-start')
  await expectPing(second!, first!.address)
})
