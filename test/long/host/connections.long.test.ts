// doctor's real connections on healthy nodes, behind firewalls and policies, and with faults that pings do not show.
import { expect, test } from 'vitest'
import { commandsOfSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { ClusterNode, type DoctorRun } from '../../support/probes/cluster-node.ts'
import { pathName, TruePaths } from '../../support/probes/true-paths.ts'

async function startNode(): Promise<{ node: ClusterNode; paths: TruePaths }> {
  const node = await ClusterNode.start('flanneld')
  const paths = new TruePaths(node)
  await expect.poll(() => paths.failing(), { timeout: 60_000 }).toEqual([])
  return { node, paths }
}

/** Returns the result of each row, by its path without the pod's address. */
function resultsOf({ connections }: DoctorRun): Record<string, string> {
  return Object.fromEntries(connections.map((row) => [pathName(row).replace(/ [\d.]+$/, ''), row.result]))
}

async function expectHealthy(node: ClusterNode, results: Record<string, string>): Promise<void> {
  const before = await node.state()
  const report = await node.doctor()
  expect.soft(report.problems).toEqual([])
  expect.soft(resultsOf(report)).toEqual(results)
  expect.soft(await node.state()).toEqual(before)
}

const OF_PODS = ['gateway', 'pod', 'peer', 'dns', 'api']
const each = (paths: readonly string[], result: string) => Object.fromEntries(paths.map((path) => [path, result]))
const ALL_WORK = each([...OF_PODS, 'host', 'peer of the host', 'published'], 'works')

test('a healthy node has no finding and stays unchanged, with two pods, with 200 and with none', async () => {
  const { node, paths } = await startNode()
  await expectHealthy(node, ALL_WORK)
  const { stdout } = await node.runDoctor()
  console.log(stdout)
  expect(stdout).toMatch(/^pod on cni0 +gateway, local pod, 192.0.2.2, DNS, API +works$/m)
  expect(paths.receivedBytes).toBe(0)

  await node.addPods(198)
  await expectHealthy(node, ALL_WORK)
  console.log(`doctor took ${Math.round((await node.doctor()).durationMs)} ms with 200 pods`)

  await node.shell(`ip link delete group 7; ip link delete veth1; ip link delete veth2; ip link delete cni0
    iptables -t nat -F CNI-HOSTPORT-DNAT; rm -r ${node.own.files}/lib/cni`)
  await expectHealthy(node, { 'pod of the host': 'not-checked', 'peer of the host': 'works' })
})

test('policies, and the firewalls of hosts and pods, are no faults', async () => {
  const { node } = await startNode()
  await node.shell(`iptables -N KUBE-POD-FW-DENY
    iptables -A KUBE-POD-FW-DENY -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; iptables -A KUBE-POD-FW-DENY -j REJECT
    for match in 'FORWARD -s' 'FORWARD -d' 'INPUT -s'; do iptables -A $match 10.244.1.2/31 -j KUBE-POD-FW-DENY; done`)
  await expectHealthy(node, { ...ALL_WORK, ...each([...OF_PODS, 'published'], 'denied') })

  // kube-network-policies decides in a process. The model cannot decide the length of a packet either.
  await node.restore()
  await node.shell(`nft 'table inet kube-network-policies { chain postrouting { type filter hook postrouting priority 95
    ct state established,related accept; ip saddr 10.244.1.2/31 meta length > 0 drop; }; }'`)
  await expectHealthy(node, { ...ALL_WORK, ...each(['pod', 'peer', 'dns', 'api'], 'unknown') })

  await node.restore()
  for (const pod of node.pods) await node.shell('iptables -A OUTPUT -p tcp --dport 9 -j DROP', pod)
  await expectHealthy(node, { ...ALL_WORK, ...each(['pod', 'peer'], 'unknown') })
  for (const pod of node.pods) await node.shell('iptables -F', pod)

  for (const target of ['DROP', 'REJECT']) {
    const firewall = `iptables -F INPUT; iptables -A INPUT -p tcp --syn ! --dport 6443 -j ${target}`
    for (const { host } of [node.own, node.peer]) await node.shell(firewall, host.namespace)
    await expectHealthy(node, ALL_WORK)
  }
})

test('a wrong outer checksum on TCP is named with its remedy, whichever node sends it', async () => {
  const { node, paths } = await startNode()
  // A veth leaves the checksum to its receiver, which then does not verify it.
  for (const { host } of [node.own, node.peer]) await node.shell('ethtool -K eth0 tx off rx off', host.namespace)
  for (const [sender, evidence] of [
    ['192.0.2.1', /pings cross the tunnel but no TCP does.*wrong checksum/],
    ['192.0.2.2', /wrong checksum \(UdpInCsumErrors rose by \d+\)/],
  ] as const) {
    // The inner protocol is 39 bytes behind the start of the UDP header, and the checksum 6.
    const damage = `ip saddr ${sender} udp dport 8472 @th,312,8 != 1 @th,48,16 set 0xbad`
    const table = `table bridge card { chain out { type filter hook forward priority 0; ${damage}; }; }`
    await node.shell(`nft flush ruleset; nft '${table}'`, node.underlay.namespace)
    expect(await paths.failing()).toContain('peer 10.244.1.2')
    const { exitCode, sentence, problems } = await node.doctor()
    expect.soft(sentence).toMatch(evidence)
    expect.soft(commandsOfSteps(problems[0])).toEqual(['ethtool -K flannel.1 tx-checksum-ip-generic off'])
    expect.soft(exitCode).toBe(1)
  }
})

test('one round of remedies opens all usual paths through a closed FORWARD chain, and not the pods to the LAN', async () => {
  const { node, paths } = await startNode()
  await node.shell(
    'ip route add 10.244.1.0/24 via 192.0.2.1 table 9; ip rule add from 192.0.2.2 table 9',
    node.peer.host.namespace,
  )
  const pingFromLan = () => node.shell('ping -c1 -W1 -I 192.0.2.2 10.244.1.2', node.peer.host.namespace)
  expect(await pingFromLan()).toContain(' 1 received')
  for (const rule of [
    'iptables -A FORWARD -j REJECT',
    'iptables -P FORWARD DROP',
    'iptables -A FORWARD -p tcp -j REJECT --reject-with tcp-reset; iptables -A FORWARD -j DROP',
    "nft 'table inet site { chain forward { type filter hook forward priority 0; policy drop; }; }'",
  ]) {
    await node.shell(rule)
    const report = await node.doctor()
    expect
      .soft(resultsOf(report), rule)
      .toEqual({ ...ALL_WORK, ...each(['pod', 'peer', 'dns', 'api', 'published'], 'fails') })
    for (const finding of report.problems) await runSteps(finding, (line) => node.shell(line))
    expect.soft(await paths.failing(), rule).toEqual([])
    expect.soft(await pingFromLan(), rule).toContain(' 0 received')
    await expectHealthy(node, ALL_WORK)
    await node.restore()
  }
})
