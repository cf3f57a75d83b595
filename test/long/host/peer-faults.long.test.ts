// doctor on one node with faults of its peer or of the path, and with healthy peers that look like those.
import { describe, expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { PREFIX, startOnEtcd, Underlay } from '../../support/etcd/etcd-network.ts'
import { enableForwarding, flannelette } from '../../support/lab/daemon-under-test.ts'
import { ClusterNode, type DoctorRun } from '../../support/probes/cluster-node.ts'
import { leaseEntry, networkConfig, podCommands } from '../../support/probes/node-layout.ts'
import { TruePaths } from '../../support/probes/true-paths.ts'
import { admitOnly, PINGS, secondCard } from '../../support/probes/unusual-hosts.ts'

/** What ufw leaves open of a node. */
const UFW = `for filter in iptables ip6tables; do $filter -P INPUT DROP
  for match in '-m conntrack --ctstate RELATED,ESTABLISHED' '-p icmp' '-p icmpv6' '-p udp --dport 8472' '-p tcp --dport 6443'; do
    $filter -A INPUT $match -j ACCEPT; done; done`
const NO_POD = 'ip link delete veth1'
const NO_BRIDGE = 'ip link delete cni0'
const pingLimit = (rate: string) => `iptables -I INPUT -p icmp --icmp-type echo-request -j DROP
  iptables -I INPUT -p icmp --icmp-type echo-request -m limit --limit ${rate} -j ACCEPT`

/** Returns the results of the paths from pods to the peer, IPv4 first. */
function peerResults({ connections }: DoctorRun): string {
  return connections.flatMap(({ path, bridge, result }) => (path === 'peer' && bridge !== null ? result : [])).join(' ')
}

async function doctorAfter(node: ClusterNode, ofPeer: string): Promise<DoctorRun> {
  await node.restore()
  // The endpoint of DNS is the peer's pod, which some cases remove.
  await node.shell('iptables -t nat -D KUBE-SERVICES 3; iptables -t nat -D KUBE-SERVICES 2')
  await node.shell(ofPeer, node.peer.host.namespace)
  return node.doctor()
}

describe.each(['vxlan', 'host-gw'] as const)('with %s', (backend) => {
  test('a healthy peer gets no finding, and its path works only if a pod has responded', async () => {
    const node = await ClusterNode.start('flanneld', { backend, hasIpv6: true })
    for (const [script, results] of [
      [UFW, /^works works$/],
      [NO_POD, /^not-checked not-checked$/],
      [`${UFW}; ${NO_BRIDGE}`, /^(not-checked|unknown) (not-checked|unknown)$/],
      ['iptables -A FORWARD -d 10.244.2.0/25 -j REJECT', /^not-checked works$/],
      [`${NO_POD}; iptables -A OUTPUT -p icmp --icmp-type destination-unreachable -j DROP`, /^unknown not-checked$/],
      [admitOnly('FORWARD', [...PINGS, '-p tcp --dport 80']), /^unknown unknown$/],
      [admitOnly('FORWARD', ['-p tcp --dport 443'], 'REJECT'), /^unknown unknown$/],
      ['iptables -t raw -A PREROUTING -p tcp --dport 9 -j DROP', /^unknown works$/],
      [pingLimit('1/second'), /^works works$/],
      [`${UFW}; ${pingLimit('1/second')}`, /^works works$/],
    ] as const) {
      const report = await doctorAfter(node, script)
      expect.soft(report.problems, script).toEqual([])
      expect.soft(peerResults(report), script).toMatch(results)
    }
  })

  test('a pod is found wherever its address lies: by doctor near a bridge, and with --peers anywhere', async () => {
    const node = await ClusterNode.start('flanneld', { backend, hasIpv6: false })
    const movePod = (last: number) => `${NO_POD}; ${podCommands(node.layout, node.peer.pod.namespace, [2, last])}`
    expect(peerResults(await doctorAfter(node, movePod(134)))).toBe('works')
    await node.shell('ip link delete veth133', node.peer.host.namespace)
    await node.shell(movePod(77), node.peer.host.namespace)
    expect(peerResults(await node.doctor())).toBe('not-checked')
    expect(peerResults(JSON.parse((await node.runDoctor(node.own, '--peers', '-o', 'json')).stdout))).toBe('works')
  })

  test('a peer that does not forward is named, with the node on which to ask', async () => {
    const node = await ClusterNode.start('flanneld', { backend, hasIpv6: true })
    for (const [script, results, cause] of [
      [`${UFW}; iptables -P FORWARD DROP`, 'fails works', 'FORWARD chain'],
      ['sysctl net.ipv4.ip_forward=0', 'fails works', 'forwarding is off'],
      ['ip6tables -A FORWARD -j REJECT', 'works fails', 'rejects'],
    ] as const) {
      const report = await doctorAfter(node, script)
      expect.soft(report.sentence, script).toContain(cause)
      expect.soft(report.next, script).toContain('(on 192.0.2.2): `flannelette doctor --flanneld`')
      expect.soft(peerResults(report), script).toBe(results)
    }
    const withResets = await doctorAfter(node, 'iptables -A FORWARD -p tcp -j REJECT --reject-with tcp-reset')
    expect(peerResults(withResets)).toBe('unknown works')
    expect(await doctorAfter(node, admitOnly('FORWARD', PINGS))).toMatchObject({
      exitCode: 0,
      problems: [{ check: 'peer-forwarding', severity: 'warning' }],
    })
    await node.restore()
    await node.shell('ip route delete 10.244.2.0/24')
    const withoutRoute = await node.doctor()
    expect(withoutRoute.problems[0]).toMatchObject({ check: 'peer-routes', severity: 'error' })
    expect(peerResults(withoutRoute)).toMatch(/^fails /)
  })
})

test.each(['flanneld', 'userspace'] as const)('two cards in one segment are no fault of a %s node', async (kind) => {
  const node = await ClusterNode.start(kind)
  const paths = new TruePaths(node)
  await node.shell(secondCard(node, 1))
  await node.expireNeighbours()
  await expect.poll(() => paths.failing(), { timeout: 60_000 }).toEqual([])
  expect(await node.doctor()).toMatchObject({ exitCode: 0, problems: [] })
})

test('a node with jumbo frames beside a peer without them learns the MTU to set', async () => {
  const node = await ClusterNode.start('flanneld')
  await node.shell('ip link set port0 mtu 9000', node.underlay.namespace)
  await node.shell(
    `ip link set eth0 mtu 9000; ip link set flannel.1 mtu 8950; sed -i s/1450/8950/ ${node.own.subnetFile}`,
  )
  // With br_netfilter, the bridge would fragment what a switch drops.
  await node.shell('sysctl net.bridge.bridge-nf-call-iptables=0', node.underlay.namespace)
  const report = await node.doctor()
  expect(report.sentence).toContain('large ones are lost')
  // A veth takes four bytes more than its MTU, for a VLAN tag.
  expect(report.next).toMatch(/150[04] of 9000 bytes.* Backend.MTU/)
  expect(peerResults(report)).toBe('fails')
})

test('with host-gw across a router, the first sentence has the cause', async () => {
  const layout = { backend: 'host-gw', hasIpv6: false } as const
  const underlay = new Underlay()
  const host = underlay.host(1)
  const etcd = await underlay.etcd()
  const [key, value] = leaseEntry(layout, 2)
  etcd.ctl('put', `${PREFIX}/config`, networkConfig(layout))
  etcd.ctl('put', key, value.replace('192.0.2.2', '198.51.100.2'))
  enableForwarding(host.namespace)
  const daemon = startOnEtcd(host, [etcd])
  await expect.poll(() => daemon.status?.pendingPeers, { timeout: 60_000 }).toBe(1)
  const doctor = flannelette('doctor', '--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile, '--json')
  const { stdout } = await attempt(doctor, { namespace: host.namespace, timeoutMs: 120_000 })
  expect(JSON.parse(stdout).verdict).toMatchObject({
    sentence: expect.stringContaining('198.51.100.2 is not on the link of eth0'),
    next: expect.stringContaining('vxlan'),
  })
})
