// The tools on a node that is laid out as one of k3s, with real pods, kube-proxy, and the entries and rules of the real flanneld.
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { isInstalled, run } from '../../src/host/command.ts'
import type { DoctorJson } from '../../src/tools/doctor/doctor-json.ts'
import { API_SERVICE, NODES, type NodeName, POD_NETWORK } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { flannelObjects } from '../support/cluster/flannel-imitation.ts'
import { NAMESPACE } from '../support/cluster/install.ts'
import { K3S_POD_NETWORK, K3sImitation, SERVER } from '../support/cluster/k3s-imitation.ts'
import { until } from '../support/cluster/until.ts'
import { startWorkload, type Workload, webPod } from '../support/cluster/workloads.ts'
import { NO_FLANNELD } from '../support/flanneld/flanneld-host.ts'
import { flannelette } from '../support/lab/daemon-under-test.ts'

const K3S = '/var/lib/rancher/k3s'
const cluster = clusterUnderTest({ podNetwork: { ...POD_NETWORK, ipv4: K3S_POD_NETWORK } })

/** Leaves a process with the file and the title of k3s in the place of flanneld. */
async function disguiseAsK3s(): Promise<void> {
  const program = `${K3S}/data/current/bin/k3s`
  await cluster().signal(SERVER, 'flanneld', 'SIGKILL')
  await cluster().on(SERVER, ['cp', `${cluster().folder}/admin.kubeconfig`, `${K3S}/agent/k3scontroller.kubeconfig`])
  await cluster().on(SERVER, ['cp', '/bin/sleep', program])
  cluster().startOn(SERVER, ['bash', '-c', `exec -a '/usr/local/bin/k3s server' ${program} infinity`])
  await until('the process', () => cluster().on(SERVER, ['pgrep', '--exact', 'k3s']))
}

/** doctor only connects to the port of the name server, so a web server stands for it. */
const DNS_SERVICE = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'kube-dns' },
  spec: {
    selector: { app: 'dns' },
    ports: [
      { name: 'dns', protocol: 'UDP', port: 53 },
      { name: 'dns-tcp', protocol: 'TCP', port: 53, targetPort: 80 },
    ],
  },
}

/** The tests are steps on one cluster. */
let k3s: K3sImitation
let remote: Workload

beforeEach((context) => context.skip(!isInstalled('flanneld'), NO_FLANNELD))

async function apply(namespace: string, items: readonly object[]): Promise<void> {
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  await cluster().kubectl(['apply', '--validate=false', `--namespace=${namespace}`, '--filename=-'], list)
}

/** Resolves with the output of a command in one line. */
async function outputOn(node: NodeName, ...words: string[]): Promise<string> {
  const { stdout, stderr } = await cluster().tryOn(node, flannelette(...words))
  console.log(`${node}# flannelette ${words.join(' ')}\n${stdout}${stderr}`)
  return (stdout + stderr).replace(/\s+/g, ' ')
}

function untilOn(node: NodeName, script: string): Promise<unknown> {
  return until(script, async () => (await cluster().tryOn(node, ['sh', '-c', script])).exitCode === 0)
}

test('healthy nodes have no finding, and their pods reach the Services', async () => {
  k3s = await K3sImitation.on(cluster())
  for (const node of NODES) await k3s.restart(node)
  await apply('kube-system', [webPod('dns', 'node2', 8053), DNS_SERVICE])
  await startWorkload(cluster(), 'web1')
  remote = await startWorkload(cluster(), 'web2')
  for (const node of NODES) {
    for (const service of ['kube-dns:dns-tcp', 'default/web2'])
      await untilOn(node, `iptables-save | grep '${service}.*DNAT'`)
    const { findings, connections }: DoctorJson = JSON.parse(await outputOn(node, 'doctor', '--flanneld', '-o', 'json'))
    expect
      .soft(
        findings.filter(({ severity }) => severity !== 'ok' && severity !== 'note'),
        node,
      )
      .toEqual([])
    const working = connections?.filter(({ result }) => result === 'works').map(({ path }) => path)
    // On node2 a NodePort leads to the same port of the pod.
    expect
      .soft(
        connections?.map(({ to }) => to),
        node,
      )
      .toContain('the published port 8080/tcp')
    if (node === 'node2') expect.soft(working).toContain('pod')
    expect.soft(working, node).toEqual(expect.arrayContaining(['gateway', 'peer', 'dns', 'api', 'published']))
  }
})

test('why takes the names of pods', async () => {
  expect(await outputOn('node2', 'why', '--flanneld', 'kube-system/dns', 'web2')).toContain(remote.addresses.ipv4)
})

test("a node that publishes another interface than its Node's is named on both nodes, and the remedy works", async () => {
  const card = 'ip link add eth9 up type veth peer name wire; ip link set wire up; ip address add 10.0.4.2/24 dev eth9'
  await cluster().on('node2', ['sh', '-ec', card])
  const publish = async (address: string): Promise<void> => {
    await cluster().kubectl([
      'annotate',
      '--overwrite',
      'node',
      'node2',
      `flannel.alpha.coreos.com/node-public-ip=${address}`,
    ])
    await k3s.restart('node2')
    await untilOn('node1', `bridge fdb show dev flannel.1 | grep ${address}`)
    await untilOn('node2', 'ip route | grep onlink')
  }
  await publish('10.0.4.2')
  const remedy = 'kubectl annotate --overwrite node node2 flannel.alpha.coreos.com/node-public-ip=192.0.2.12'
  for (const node of NODES) {
    const [sentence, next] = (await outputOn(node, 'doctor', '--flanneld')).split('next:')
    expect.soft(sentence, node).toMatch(/publishes 10\.0\.4\.2.* but its Node .* 192\.0\.2\.12/)
    expect.soft(next, node).toContain(remedy)
  }
  await publish('192.0.2.12')
  expect(await outputOn('node2', 'doctor', '--flanneld')).toContain('nothing wrong found')
})

test('without the rules of kube-proxy, no rule translates a Service', async () => {
  await cluster().signal('node2', 'kube-proxy', 'SIGSTOP')
  onTestFinished(() => cluster().signal('node2', 'kube-proxy', 'SIGKILL'))
  await cluster().on('node2', ['sh', '-ec', 'iptables-save | grep -v KUBE- | iptables-restore'])
  const [verdict] = (await outputOn('node2', 'why', '--flanneld', 'web2', API_SERVICE.ipv4, '--tcp', '443')).split(
    'next:',
  )
  expect.soft(verdict).toContain('no rule translates')
  const [sentence] = (await outputOn('node2', 'doctor', '--flanneld')).split('next:')
  expect(sentence).toContain('no rule translates')
})

test('a healthy node of k3s has no finding, and a lost ARP entry is named', async () => {
  await disguiseAsK3s()
  const why = flannelette('why', '--flanneld', 'web1', remote.addresses.ipv4, '--tcp', '80')

  const report = await cluster().on(SERVER, flannelette('doctor', '--flanneld', '--strict', '--verbose'))
  expect(report).toMatch(/k3s \(pid \d+\) runs the backend vxlan/)
  expect(report).toContain('10-flannel.conflist')
  await cluster().on(SERVER, why)
  await cluster().on(SERVER, flannelette('ping', '--flanneld', 'node2'))

  await cluster().on(SERVER, ['ip', 'neighbour', 'flush', 'dev', 'flannel.1', 'nud', 'permanent'])
  const { stdout } = await cluster().tryOn(SERVER, why)
  expect(stdout).toMatch(/No: the ARP entry of flannel.1 for \S+ of node2 is missing.\nnext: Restart k3s/)
})

test("the last error of flanneld's pod in a crash loop is the verdict", async () => {
  const flanneld = (await run(['sh', '-c', 'command -v flanneld'])).trim()
  await cluster().signal('node2', 'flanneld', 'SIGKILL')
  await cluster().on('node2', ['install', '-D', flanneld, '/opt/cni/bin/flanneld'])
  await cluster().on('node2', ['rm', '-r', `${K3S}/agent`])
  await cluster().kubectl(['create', 'namespace', NAMESPACE])
  // The Network of flannel's manifest does not contain the podCIDRs of k3s.
  await apply(NAMESPACE, flannelObjects('release'))
  await untilOn('node2', 'grep -r "contain.*PodCIDR" /var/log/pods && ! pgrep --exact flanneld')
  // The kubelet would start the container again while doctor runs.
  await cluster().signal('node2', 'kubelet', 'SIGSTOP')
  await untilOn('node2', '! pgrep --exact flanneld')
  const verdict =
    /^[^:]+: flanneld fails in the pod kube-flannel\/.* doesn't contain "10\.42\..* next: .*set Network in/
  expect.soft(await outputOn('node2', 'doctor', '--flanneld')).toMatch(verdict)
  // After a boot there is no subnet file.
  await cluster().on('node2', ['rm', '/run/flannel/subnet.env'])
  const output = await outputOn('node2', 'doctor')
  expect(output).toMatch(verdict)
  expect(output).not.toContain('a daemon cannot start')
})
