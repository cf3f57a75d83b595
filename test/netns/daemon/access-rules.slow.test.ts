// The access rules with each kind of backend, with each firewall program, and on kernels that lack modules.
// @module-tag daemon

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { formatLeaseFile } from '../../../src/model/lease/lease-file.ts'
import {
  ClosedNetwork,
  datagramArrives,
  expectClosed,
  expectClosedNetwork,
  expectOpen,
  FAMILIES,
  type Family,
  shell,
} from '../../support/firewall/closed-network.ts'
import { type Lack, poorKernel } from '../../support/firewall/minimal-kernel.ts'
import { peerLease } from '../../support/host/peer-lease.ts'
import { findingsIn } from '../../support/lab/ask-in-host.ts'
import { flannelette, leasesIn, withEmptyRegistry } from '../../support/lab/daemon-under-test.ts'

const KERNELS: Record<string, { readonly lacks: Lack[]; readonly rule: RegExp }> = {
  nft: { lacks: [], rule: /^nft ip flannel-ipv4-1\d+ pods / },
  'nft without fib': { lacks: ['rpfilter'], rule: /^nft ip flannel-ipv4-1\d+ pods / },
  'iptables-nft': { lacks: ['nft-filter'], rule: /^iptables mangle FLANNEL-ACL\d*-PODS/ },
  'iptables-legacy': { lacks: ['nftables'], rule: /^iptables(-legacy)? mangle FLANNEL-ACL\d*-PODS/ },
  'iptables-legacy without mangle': {
    lacks: ['nftables', 'mangle', 'u32', 'comment'],
    rule: /^iptables(-legacy)? filter FLANNEL-ACL\d*-PODS/,
  },
  'iptables-legacy without matches': {
    lacks: ['nftables', 'conntrack', 'rpfilter', 'u32'],
    rule: /^iptables(-legacy)? mangle FLANNEL-ACL\d*-PODS/,
  },
}

function networkOn(kernel: string): ClosedNetwork {
  const { lacks } = KERNELS[kernel]!
  return new ClosedNetwork(poorKernel(lacks, lacks.includes('nftables') ? 'legacy' : 'nft'))
}

/** Gives the stranger a VXLAN device that sends to the first node, as that of a removed node does. */
function addTunnelOfStranger({ stranger, hosts, pods }: ClosedNetwork, family: Family): string {
  const device = family === 'ipv4' ? 'flannel.1' : 'flannel-v6.1'
  const mac = shell(hosts[0]!, `cat /sys/class/net/${device}/address`).trim()
  const source = family === 'ipv4' ? '10.244.0.5' : 'fd00:10:244::5'
  shell(
    stranger,
    `ip link add ${device} up type vxlan id 1 dstport 8472 remote ${hosts[0]![family]}`,
    `ip address add ${source} dev ${device}`,
    `ip route add ${pods[0]![family]} dev ${device}`,
    `ip neighbour add ${pods[0]![family]} lladdr ${mac} dev ${device}`,
  )
  return source
}

test.for(Object.keys(KERNELS))('%s: direct peers, the tunnel port, a repair and the cleanup', async (kernel) => {
  const network = networkOn(kernel)
  const { hosts, pods, stranger, printer } = network
  const host = hosts[0]!
  const flags = ['--ip-masq', '--dataplane', 'kernel', '--iptables-resync', '2']
  network.configure({ Backend: { Type: 'vxlan', DirectRouting: true } })
  await network.start(flags)
  await expectClosedNetwork(network)
  shell(
    host,
    `ip route add 192.168.7.0/24 via ${hosts[1]!.ipv4}`,
    'iptables-legacy -t nat -I POSTROUTING -d 192.168.7.0/24 -j ACCEPT',
  )
  shell(host, 'iptables-nft -t nat -I POSTROUTING -d 192.168.7.0/24 -j ACCEPT')
  await expectClosed("a direct peer's pod to the private LAN", { from: pods[0]!, to: printer, family: 'ipv4' })

  const inHost = (argv: string[]) => attempt(argv, { namespace: host.namespace, timeoutMs: 60_000 })
  const doctor = await inHost(flannelette('doctor', '--state-dir', host.stateDirectory, '-o', 'json'))
  const notes = findingsIn(JSON.parse(doctor.stdout)).findings.filter(({ check }) => check === 'access-rules')
  expect(notes.map(({ message }) => message)).toContainEqual(expect.stringMatching(KERNELS[kernel]!.rule))

  // More peers than one chain of iptables lists; the last one has the address of the stranger.
  const probes = FAMILIES.map((family) => ({
    from: stranger,
    to: pods[0]!,
    family,
    source: addTunnelOfStranger(network, family),
  }))
  for (const probe of probes) expect(await datagramArrives(probe), `a removed node, ${probe.family}`).toBe(false)
  const used = leasesIn(host.store)
  const numbers = Array.from({ length: 47 }, (_, index) => 20 + index).filter(
    (number) => !used.some((key) => key.startsWith(`10.244.${number}.`)),
  )
  const leaseFile = (number: number) => `${host.store}/subnets/10.244.${number}.0-24`
  mkdirSync(`${host.store}/subnets`, { recursive: true })
  for (const number of numbers) {
    const address = number === numbers.at(-1) ? stranger.ipv4 : `192.0.2.${100 + number}`
    writeFileSync(
      leaseFile(number),
      formatLeaseFile(peerLease(`10.244.${number}.0/24`, address, `0a:00:00:00:00:${number}`)),
    )
  }
  shell(host, 'sysctl -qw net.ipv4.conf.all.rp_filter=0 net/ipv4/conf/flannel.1/rp_filter=0')
  await expect.poll(() => datagramArrives(probes[0]!), { message: 'a new peer' }).toBe(true)
  rmSync(leaseFile(numbers.at(-1)!))
  await expect.poll(() => datagramArrives(probes[0]!), { message: 'a removed peer' }).toBe(false)
  await expectOpen('a node among many', { from: hosts[1]!, to: pods[0]!, family: 'ipv4' })

  shell(
    host,
    'nft flush ruleset',
    'for table in $(cat /proc/net/ip_tables_names); do iptables-legacy -t $table -F; done',
  )
  await expect.poll(() => network.daemons[0]!.output).toContain('changed the access rules for ipv4')
  await expect.poll(() => datagramArrives(probes[0]!), { message: 'after the repair' }).toBe(false)

  await network.daemons[0]!.end('SIGTERM')
  const cleanup = await inHost(
    withEmptyRegistry(
      flannelette('cleanup', '--yes', '--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile),
    ),
  )
  expect(cleanup.exitCode, cleanup.stderr).toBe(0)
  const left = shell(host, 'nft list ruleset; iptables-legacy-save; ip6tables-legacy-save; ip route; ip -6 route')
  expect(left).not.toMatch(/flannel|unreachable/i)
})

test.for(['nft', 'iptables-legacy'])('%s: another VXLAN network may share the port of the tunnel', async (kernel) => {
  const network = networkOn(kernel)
  const { hosts, stranger } = network
  network.configure({})
  await network.start(['--dataplane', 'kernel'])
  const ends = [hosts[0]!, stranger]
  for (const [id, family] of [
    [7, 'ipv4'],
    [8, 'ipv6'],
  ] as const) {
    const [near, far] = ends.map((end, index) => {
      const address = `10.9.${id}.${index + 1}`
      const settings = `id ${id} dstport 8472 remote ${ends[1 - index]![family]}`
      shell(end, `ip link add other${id} up type vxlan ${settings}`, `ip address add ${address}/24 dev other${id}`)
      return { ...end, ipv4: address }
    })
    await expectOpen(`a tunnel over ${family}`, { from: far!, to: near!, family: 'ipv4' })
  }
})

test.for(['nft', 'iptables-legacy'])('%s: a host without connection tracking stays without it', async (kernel) => {
  const network = networkOn(kernel)
  const { hosts, pods, stranger } = network
  const host = hosts[0]!
  network.configure({ Backend: { Type: 'host-gw' } })
  await network.start(['--iptables-resync', '1'])
  await expectClosedNetwork(network)
  shell(pods[0]!, ...FAMILIES.map((family) => `ping -c 1 -W 20 ${stranger[family]}`))
  shell(pods[0]!, `ping -c 1 -W 20 -s 4000 ${stranger.ipv4}`)
  expect(shell(host, 'cat /proc/sys/net/netfilter/nf_conntrack_count').trim()).toBe('0')

  // Once another program tracks connections, the rules tell replies from other packets exactly.
  shell(
    host,
    'nft "add table inet other; add chain inet other input { type filter hook input priority 0; ct state new; }"',
  )
  shell(stranger, `ping -c 1 -W 20 ${host.ipv4}`)
  const rules = () => shell(host, 'nft list ruleset; iptables-legacy-save')
  await expect.poll(rules).toMatch(/related/i)
  expect(rules()).not.toContain('32768')
})

test.for([
  { Type: 'udp', families: ['ipv4'] },
  { Type: 'vxlan', IPv6OverIPv4: true, families: FAMILIES },
] as const)('the backend $Type is closed with EnableNFTables', async ({ families, ...Backend }) => {
  const network = new ClosedNetwork()
  network.configure({ EnableNFTables: true, EnableIPv6: families.length > 1, Backend })
  await network.start(['--ip-masq'])
  await expectClosedNetwork(network, families)
})

test.for(['userspace', 'kernel'])('%s: pods stay connected while one node has DirectRouting', async (dataplane) => {
  const network = new ClosedNetwork()
  const { hosts, pods, stranger, daemons } = network
  const flags = ['--ip-masq', '--dataplane', dataplane, '--iptables-resync', '1']
  network.configure({})
  await network.start(flags)
  const directRoutes = () => shell(hosts[0]!, 'ip route show dev eth0 proto 142; ip -6 route show dev eth0 proto 142')
  const forged = { from: stranger, to: pods[1]!, family: 'ipv4', source: pods[0]!.ipv4 } as const
  shell(stranger, `ip address add ${forged.source} dev lo`, `ip route add ${pods[1]!.ipv4} via ${hosts[1]!.ipv4}`)
  shell(hosts[1]!, 'sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0')
  const expectConnected = async () => {
    for (const family of FAMILIES) {
      const probe = { from: pods[0]!, to: pods[1]!, family }
      await expect.poll(() => datagramArrives(probe), { message: family }).toBe(true)
      await expectOpen('pod to pod', probe)
    }
  }

  network.configure({ Backend: { Type: 'vxlan', DirectRouting: true } })
  await daemons[0]!.end('SIGTERM')
  await network.startDaemon(0, flags).ready(1)
  await expect.poll(directRoutes).toContain(`via ${hosts[1]!.ipv6}`)
  await expectConnected()
  expect(await datagramArrives(forged)).toBe(true)

  network.configure({ Backend: { Type: 'unknown' } })
  await expect.poll(() => daemons[1]!.output).toContain('is unknown')
  await expectConnected()

  network.configure({})
  await expect.poll(directRoutes).toBe('')
  await expect.poll(() => datagramArrives(forged), { message: 'a forged source' }).toBe(false)
  await expectConnected()
})

test('a backend that relies on outside routing is open, also on a node that was closed', async () => {
  const network = new ClosedNetwork()
  const { hosts, pods, stranger } = network
  network.configure({})
  await network.start(['--ip-masq'])
  await network.daemons[0]!.end('SIGTERM')
  network.configure({ Backend: { Type: 'alloc' } })
  await network.startDaemon(0, ['--ip-masq']).logged('ready')
  for (const family of FAMILIES) await expectOpen('a routed client', { from: stranger, to: pods[0]!, family })
  expect(shell(hosts[0]!, 'ip route; ip -6 route')).not.toContain('unreachable')
})

test('a node without a packet filter starts, says that it is open, and still has the route', async () => {
  const network = new ClosedNetwork(poorKernel(['nftables', 'legacy'], 'legacy'))
  network.configure({})
  await network.start([])
  await expectOpen('pod to pod', { from: network.pods[0]!, to: network.pods[1]!, family: 'ipv4' })
  expect(network.daemons[0]!.status!.conditions!.map(({ code }) => code)).toContain('access-rules-missing')
  expect(shell(network.hosts[0]!, 'ip route')).toContain('unreachable 10.244.0.0/16')
})
