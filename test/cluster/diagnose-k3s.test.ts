// The tools on a node that is laid out as one of k3s, with real pods, kube-proxy, and the entries and rules of the real flanneld.
import { expect, test } from 'vitest'
import { isInstalled } from '../../src/host/command.ts'
import { NODES, POD_NETWORK } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { K3S_POD_NETWORK, K3sImitation, SERVER } from '../support/cluster/k3s-imitation.ts'
import { until } from '../support/cluster/until.ts'
import { startWorkload } from '../support/cluster/workloads.ts'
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

test('a healthy node of k3s has no finding, and a lost ARP entry is named', async (context) => {
  context.skip(!isInstalled('flanneld'), NO_FLANNELD)
  const k3s = await K3sImitation.on(cluster())
  for (const node of NODES) await k3s.restart(node)
  const local = await startWorkload(cluster(), 'web1')
  const remote = await startWorkload(cluster(), 'web2')
  await disguiseAsK3s()
  const why = flannelette('why', '--flanneld', local.addresses.ipv4, remote.addresses.ipv4, '--tcp', '80')

  const report = await cluster().on(SERVER, flannelette('doctor', '--flanneld', '--strict', '--verbose'))
  expect(report).toMatch(/k3s \(pid \d+\) runs the backend vxlan/)
  expect(report).toContain('10-flannel.conflist')
  await cluster().on(SERVER, why)
  await cluster().on(SERVER, flannelette('ping', '--flanneld', 'node2'))

  await cluster().on(SERVER, ['ip', 'neighbour', 'flush', 'dev', 'flannel.1', 'nud', 'permanent'])
  const { stdout } = await cluster().tryOn(SERVER, why)
  expect(stdout).toMatch(/No: the ARP entry of flannel.1 for \S+ of node2 is missing.\nnext: restart k3s/)
})
