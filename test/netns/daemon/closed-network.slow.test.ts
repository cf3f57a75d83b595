// Who reaches the pods of a node, and what leaves through it, with the defaults.
// @module-tag daemon

import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import {
  addBridge,
  ClosedNetwork,
  datagramArrives,
  expectClosed,
  expectClosedNetwork,
  expectOpen,
  FAMILIES,
  POD_NETWORKS,
  shell,
} from '../../support/firewall/closed-network.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { findingsIn } from '../../support/lab/ask-in-host.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Routes the private LAN of the second node through the tunnel. */
function routePrinterThroughTunnel({ hosts, pods }: ClosedNetwork): void {
  shell(hosts[0]!, `ip route replace 192.168.7.0/24 via ${pods[1]!.ipv4.replace(/2$/, '0')} dev flannel.1 onlink`)
}

test('a stranger reaches only published ports, and the tools name the rule and the setting', async () => {
  const network = new ClosedNetwork()
  const { hosts, pods, stranger, printer } = network
  const [host, peer] = [hosts[0]!, hosts[1]!]
  network.configure({})
  await network.start(['--ip-masq'])
  await expectClosedNetwork(network)

  for (const family of FAMILIES) {
    const iptables = family === 'ipv4' ? 'iptables' : 'ip6tables'
    for (const pod of pods) {
      shell(
        host,
        `${iptables} -t nat -I PREROUTING -s ${stranger[family]} -m addrtype --dst-type LOCAL -p udp -j DNAT --to ${pod[family]}`,
      )
      const published = { from: stranger, to: pod, family, via: host[family] }
      await expect.poll(() => datagramArrives(published), { message: 'a published port' }).toBe(true)
    }
  }

  const forged = pods[0]!.ipv4.replace(/2$/, '9')
  shell(stranger, `ip address add ${forged}/32 dev lo`)
  expect(await datagramArrives({ from: stranger, to: pods[1]!, family: 'ipv4', source: forged })).toBe(false)

  routePrinterThroughTunnel(network)
  const transitRules = async () => {
    expect(await datagramArrives({ from: host, to: printer, family: 'ipv4' })).toBe(false)
    return shell(peer, 'nft list ruleset ip')
  }
  // The engine follows the new route a moment later.
  await expect.poll(transitRules).toMatch(/"flannel.1" counter packets [1-9]/)
  await expectClosed("a peer to this node's private LAN", { from: host, to: printer, family: 'ipv4' })
  await expectClosed("a peer's pod to this node's private LAN", { from: pods[0]!, to: printer, family: 'ipv4' })

  // Neither `init` nor `join` has made this node.
  const container = addBridge(host.namespace, 'br-0123456789ab', { ipv4: '172.18.0.', ipv6: 'fd00:18::' })(2)
  await expectOpen('a container of another network of the node', { from: container, to: pods[1]!, family: 'ipv4' })

  const ask = async (node: typeof host, ...words: string[]) => {
    const argv = flannelette(...words, '--state-dir', node.stateDirectory)
    return (await attempt(argv, { namespace: node.namespace, timeoutMs: 60_000 })).stdout
  }
  await expectClosed('the stranger', { from: stranger, to: pods[0]!, family: 'ipv4' })
  const why = await ask(host, 'why', stranger.ipv4, pods[0]!.ipv4)
  expect(why.replace(/\s+/g, ' ')).toMatch(/dropped by nft ip flannel-ipv4-1\d+ pods /)
  expect(why).toContain('AllowFrom')
  const { findings } = findingsIn(JSON.parse(await ask(peer, 'doctor', '-o', 'json')))
  const remedies = findings.filter(({ check }) => check === 'access-rules').map(({ remedy }) => remedy)
  expect(remedies).toContainEqual(expect.stringContaining('AllowFrom'))
  expect(remedies).toContainEqual(expect.stringContaining('--peer-transit'))

  network.configure({ AllowFrom: [stranger.ipv4, '2001:db8::/64'] })
  await network.start(['--ip-masq', '--peer-transit'])
  routePrinterThroughTunnel(network)
  for (const family of FAMILIES) {
    await expectOpen('an allowed client', { from: stranger, to: pods[1]!, family })
    await expectClosed('another client', { from: printer, to: pods[1]!, family })
  }
  await expectOpen('transit', { from: pods[0]!, to: printer, family: 'ipv4' })
})

test('no packet for the pod network takes the default route, also after a boot without the daemon', async () => {
  const network = new ClosedNetwork()
  const { hosts, pods, router, stranger } = network
  const host = hosts[0]!
  network.configure({})
  await network.start(['--ip-masq', '--dataplane', 'kernel'])
  const unleased = { ...router, ipv4: '10.244.0.99', ipv6: 'fd00:10:244::99' }
  shell(router, ...FAMILIES.map((family) => `ip address add ${unleased[family]} dev lo`))
  const expectNoLeak = async (when: string) => {
    for (const family of FAMILIES) await expectClosed(when, { from: pods[0]!, to: unleased, family })
  }
  await expectNoLeak('a subnet without a lease')
  shell(host, `ip route delete unreachable ${POD_NETWORKS.ipv4}`)
  await expect.poll(() => shell(host, 'ip route')).toContain(`unreachable ${POD_NETWORKS.ipv4} proto 142`)

  await network.daemons[0]!.end('SIGTERM')
  const forgetRoutes = FAMILIES.map((family) => `ip route delete unreachable ${POD_NETWORKS[family]}`)
  shell(host, 'nft flush ruleset', 'ip link delete flannel.1', 'ip link delete flannel-v6.1', ...forgetRoutes)
  expect(await datagramArrives({ from: pods[0]!, to: unleased, family: 'ipv4' })).toBe(true)

  const script = `${ROOT}/src/build/package/systemd/flannelette-unit`
  shell(host, `FLANNELETTE_OPTS='--state-dir ${host.stateDirectory}' sh ${script} protect flannelette-boot.service`)
  await expectNoLeak('after a boot')
  expect(() => shell(host, `ip route get ${unleased.ipv6}`)).toThrow('No route to host')
  for (const family of FAMILIES) await expectClosed('the stranger', { from: stranger, to: pods[0]!, family })
  shell(host, ...forgetRoutes)
  await expectNoLeak('after a network manager has deleted the route')

  await network.startDaemon(0, ['--ip-masq', '--dataplane', 'kernel', '--on-exit', 'remove']).ready(1)
  await expectOpen('pod to pod', { from: pods[0]!, to: pods[1]!, family: 'ipv4' })
  await network.daemons[0]!.end('SIGTERM')
  expect(shell(host, 'nft list tables; ip route; ip -6 route')).not.toMatch(/flannel|unreachable/)
  expect(readdirSync(host.stateDirectory).filter((name) => name.startsWith('boot-'))).toEqual([])
})

test('a start that would cut off present clients stops, and names the settings that keep them', async () => {
  const network = new ClosedNetwork()
  const { hosts, pods, stranger, printer } = network
  network.configure({})
  await network.start(['--ip-masq', '--iptables-forward-rules=false'])
  routePrinterThroughTunnel(network)
  for (const family of FAMILIES) await expectOpen('an open node', { from: stranger, to: pods[0]!, family })
  await expectOpen('transit', { from: pods[0]!, to: printer, family: 'ipv4' })
  await expectOpen('a node to a remote pod', { from: hosts[1]!, to: pods[0]!, family: 'ipv4' })
  // The kernel would forget these pings after 30 s.
  const timeouts = ['icmp', 'icmpv6'].map((protocol) => `net.netfilter.nf_conntrack_${protocol}_timeout=3600`)
  for (const host of hosts) shell(host, `sysctl -qw ${timeouts.join(' ')}`)
  for (const family of FAMILIES) shell(stranger, `ping -c 1 -W 20 ${pods[0]![family]}`)
  shell(pods[0]!, `ping -c 1 -W 20 ${printer.ipv4}`)

  const refusalOn = async (index: number) => {
    const running = network.daemons[index]!
    const successor = network.startDaemon(index, ['--ip-masq', '--take-over'])
    network.daemons[index] = running
    expect(await successor.exited()).toBe(1)
    return successor.messages.join('\n')
  }
  const [ofClients, ofTransit] = await Promise.all([refusalOn(0), refusalOn(1)])
  expect(ofClients).toContain(`"AllowFrom": ["${stranger.ipv4}/32","${stranger.ipv6}/128"]`)
  expect(ofClients).not.toContain('--peer-transit')
  expect(ofTransit).toContain('--peer-transit')
  await expectOpen('the previous daemon', { from: stranger, to: pods[1]!, family: 'ipv4' })

  const { store, stateDirectory, subnetFile, namespace } = hosts[0]!
  const flags = [
    '--store',
    `file:${store}`,
    '--state-dir',
    stateDirectory,
    '--subnet-file',
    subnetFile,
    '--iptables-forward-rules',
  ]
  const check = await attempt(flannelette('config', 'check', '--host', ...flags, `${store}/config`), {
    namespace,
    timeoutMs: 60_000,
  })
  expect(check.stdout + check.stderr).toContain(`${stranger.ipv4}/32`)

  network.configure({ AllowFrom: [] })
  await network.start(['--ip-masq'])
  await expectClosed('a client that is not wanted', { from: stranger, to: pods[0]!, family: 'ipv4' })
})

test('a flush of all rules is repaired at once, which ends the connections that were opened meanwhile', async () => {
  const network = new ClosedNetwork()
  const { hosts, pods, stranger } = network
  const host = hosts[0]!
  network.configure({})
  await network.start(['--ip-masq', '--iptables-resync', '3600', '--dataplane', 'kernel'])
  const daemon = network.daemons[0]!
  const server = NamespaceSocket.udp(pods[0]!.namespace, { from: [pods[0]!.ipv4, 4000], to: [stranger.ipv4, 4000] })
  const client = NamespaceSocket.udp(stranger.namespace, { from: [stranger.ipv4, 4000], to: [pods[0]!.ipv4, 4000] })
  const passes = async (from: NamespaceSocket, to: NamespaceSocket) => {
    from.writeNow(Uint8Array.of(1))
    return (await to.readMany(1, 300)).length > 0
  }

  // The host's own firewall goes on tracking connections, as after a reload of nftables.service.
  const own = 'add table ip own; add chain ip own input { type filter hook input priority 0; ct state new; }'
  process.kill(daemon.status!.pid, 'SIGSTOP')
  try {
    shell(host, `nft 'flush ruleset; ${own}'`)
    await expect.poll(() => passes(client, server)).toBe(true)
    await expect.poll(() => passes(server, client)).toBe(true)
  } finally {
    process.kill(daemon.status!.pid, 'SIGCONT')
  }
  await expect.poll(() => daemon.output).toContain('changed the access rules for ipv4')
  await server.readMany(100, 100)
  expect(await passes(client, server)).toBe(false)
  await expectClosedNetwork(network)
})
