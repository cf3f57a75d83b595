// doctor, why, ping and nodes beside the real flanneld on a real API server. flanneld must be in PATH.
import { beforeEach, expect, test } from 'vitest'
import { isInstalled } from '../../src/host/command.ts'
import { CLIENT_PORT } from '../support/etcd/etcd-server.ts'
import { FlanneldHost, NO_FLANNELD } from '../support/flanneld/flanneld-host.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { DAEMON_TOKEN } from '../support/kubernetes/api-model.ts'
import { API_ADDRESS } from '../support/kubernetes/api-server.ts'
import { ClusterNetwork, expectPing } from '../support/kubernetes/cluster-network.ts'
import { realServerUnderTest } from '../support/kubernetes/real-server.ts'

const server = realServerUnderTest()
beforeEach((context) => context.skip(!isInstalled('flanneld'), NO_FLANNELD))

const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }
const VXLAN = { Backend: { Type: 'vxlan' } }

/** Starts two nodes, and returns the first. */
async function startCluster(config: object): Promise<{ node: FlanneldHost; network: ClusterNetwork }> {
  const network = await ClusterNetwork.around(server(), JSON.stringify({ Network: '10.244.0.0/16', ...config }))
  const join = async (number: number): Promise<FlanneldHost> => {
    const ipv6 = 'EnableIPv6' in config ? [`fd00:10:244:${number}::/64`] : []
    const host = await network.host(number, [`10.244.${number}.0/24`, ...ipv6])
    // flanneld fails on a Node without any annotation.
    await server().annotate(host.name, { other: 'x' })
    const node = new FlanneldHost(host)
    node.shell(`ip address add 2001:db8::${number}/64 dev eth0 nodad`)
    const flags = network.flags({ ...host, subnetFile: node.subnetFile })
    await node.start(['env', `NODE_NAME=${host.name}`, 'flanneld', '--ip-masq', ...flags])
    node.addPod(number)
    if (ipv6.length > 0) node.shell(`ip address add fd00:10:244:${number}::1/64 dev cni0 nodad`)
    return node
  }
  const node = await join(1)
  await join(2)
  await expectPing(node.pod, '10.244.2.2')
  return { node, network }
}

/** flanneld is paused, because it restores the routes of host-gw. */
async function expectLostRouteNamed(node: FlanneldHost, remedy: string): Promise<void> {
  node.shell(`kill -STOP ${node.daemon!.pid}; ip route delete 10.244.2.0/24`)
  const { verdict, output } = await node.run('why --flanneld 10.244.1.2 10.244.2.2')
  expect(verdict, output).toBe('No: the route to 10.244.2.0/24 of node2 is missing.')
  expect(output.slice(output.indexOf('next: '))).toContain(remedy)
}

test.for([
  { ...VXLAN, ...IPV6 },
  { Backend: { Type: 'vxlan', DirectRouting: true, VNI: 7, Port: 4789 }, EnableNFTables: true },
  { Backend: { Type: 'host-gw' }, ...IPV6 },
])('with %j a healthy node has no finding, and a lost route is named', async (config) => {
  const { node } = await startCluster(config)
  const nodesBefore = (await server().call('GET', 'nodes')).items
  for (const line of ['doctor --strict --peers', 'ping node2', 'why 10.244.1.2 10.244.2.2 --tcp 80']) {
    const { exitCode, output } = await node.run(`${line} --flanneld`)
    expect.soft(exitCode, output).toBe(0)
  }
  expect((await node.run('nodes --flanneld')).output).toMatch(/node1 192.0.2.1 \S+ this host node2 192.0.2.2 \S+ yes/)
  expect((await server().call('GET', 'nodes')).items).toEqual(nodesBefore)
  await expectLostRouteNamed(node, 'Restart flanneld')
})

test('the backend udp is probed, and the commands say what they cannot read', async () => {
  const { node } = await startCluster({ Backend: { Type: 'udp' } })
  const { exitCode, output } = await node.run('doctor --flanneld --strict')
  expect.soft(exitCode, output).toBe(0)
  expect(output).toContain('the tables of the backend udp are not compared')
  expect((await node.run('why --flanneld 10.244.1.2 10.244.2.2')).verdict).toMatch(/^Not sure/)
})

test('for flanneld in a pod, its service account and its config are read from its root directory', async () => {
  const { node, network } = await startCluster(VXLAN)
  const account = 'run/secrets/kubernetes.io/serviceaccount'
  const enterPod = `mount -t tmpfs tmpfs "$0"; cd "$0"; mkdir -p ${account} run/flannel var etc/kube-flannel old usr proc dev
    ln -s /run var/run; for name in bin sbin lib lib64; do ln -s usr/$name .; done
    for name in usr proc dev; do mount --rbind /$name $name; done; cp -a /etc/alternatives etc
    mount --bind ${node.files}/run/flannel run/flannel; cp "$(command -v flanneld)" .
    printf ${DAEMON_TOKEN} >${account}/token; cp ${server().files.tls.ca} ${account}/ca.crt
    cp ${network.netConfigPath} etc/kube-flannel/net-conf.json
    pivot_root . old; exec /flanneld --ip-masq --kube-subnet-mgr --iface=eth0`
  const service = [`KUBERNETES_SERVICE_HOST=${API_ADDRESS}`, `KUBERNETES_SERVICE_PORT=${CLIENT_PORT}`]
  const pod = ['NODE_NAME=node1', 'POD_NAMESPACE=kube-flannel', 'POD_NAME=kube-flannel-ds-x']
  await node.start(['env', ...service, ...pod, 'unshare', '--mount', 'sh', '-ec', enterPod, temporaryDirectory()])
  await expectPing(node.pod, '10.244.2.2')
  await node.expectHealthy()
  await expectLostRouteNamed(node, 'kubectl -n kube-flannel delete pod kube-flannel-ds-x')
})

test("for k3s, which hides its flags, the files of its agent are read, also if only the kubelet's login works", async () => {
  const { node, network } = await startCluster({ ...VXLAN, EnableIPv4: true, IPv6Network: '::/0' })
  const k3s = `${node.files}/lib/rancher/k3s`
  node.shell(`mkdir -p ${k3s}/agent/etc/cni/net.d; cd ${k3s}/agent
    install -D ${network.netConfigPath} etc/flannel/net-conf.json; cp ${network.kubeconfig} k3scontroller.kubeconfig
    echo '{"name":"cbr0","plugins":[{"type":"flannel"}]}' >etc/cni/net.d/10-flannel.conflist`)
  await node.startStandIn(`${k3s}/data/release/bin/k3s`, ['/usr/local/bin/k3s agent'])
  await node.expectHealthy()

  const refused = server().kubeconfig(network.url, 'another-token')
  node.shell(`cd ${k3s}/agent; mv k3scontroller.kubeconfig kubelet.kubeconfig; cp ${refused} k3scontroller.kubeconfig`)
  await expectLostRouteNamed(node, 'Restart k3s')

  await node.stop()
  const { verdict, output } = await node.run('doctor --flanneld')
  expect(verdict).toContain('k3s does not run')
  expect(output).toContain('the route to 10.244.2.0/24 of node2 is missing')
})
