// On a host of `init` or `join`, the containers of other networks stay out of the pod network.
// @module-tag daemon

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
  shell,
} from '../../support/firewall/closed-network.ts'
import { poorKernel } from '../../support/firewall/minimal-kernel.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

const BRIDGE = 'br-0123456789ab'
const STABLE_ADDRESS = '244.1.2.3'
const FLAGS = ['--ip-masq', '--dataplane', 'kernel']

test.for([
  { Type: 'vxlan', program: 'nft' },
  { Type: 'host-gw', program: 'iptables-legacy' },
] as const)('$Type with $program: such a container reaches only published ports', async ({ Type, program }) => {
  const network = new ClosedNetwork(program === 'nft' ? undefined : poorKernel(['nftables'], 'legacy'))
  const { hosts, pods, stranger } = network
  const host = hosts[0]!
  const connect = addBridge(host.namespace, BRIDGE, { ipv4: '172.18.0.', ipv6: 'fd00:18::' })
  const [container, neighbour] = [connect(2), connect(3)]
  network.recordJoin()
  network.configure({ Backend: { Type } })
  await network.start(FLAGS)
  await expectClosedNetwork(network)
  const remote = pods[1]!

  for (const family of FAMILIES) {
    const iptables = `${family === 'ipv4' ? 'iptables' : 'ip6tables'}-${program === 'nft' ? 'nft' : 'legacy'} -t nat`
    shell(
      host,
      `${iptables} -I POSTROUTING -s ${container[family]} ! -o ${BRIDGE} -j MASQUERADE`,
      `${iptables} -I PREROUTING -i ${BRIDGE} -d ${host[family]} -j DNAT --to ${remote[family]}`,
      ...(family === 'ipv4' ? [`${iptables} -I PREROUTING -d ${STABLE_ADDRESS} -j DNAT --to ${remote.ipv4}`] : []),
    )
    await expectOpen('the LAN', { from: container, to: stranger, family })
    await expectOpen('a published port', { from: container, to: remote, family, via: host[family] })
    await expectClosed('a remote pod', { from: container, to: remote, family })
    await expectOpen('a pod to the container', { from: pods[0]!, to: container, family })
  }
  const toName = { to: remote, family: 'ipv4', via: STABLE_ADDRESS } as const
  await expectOpen('a pod to a stable address', { from: pods[0]!, ...toName })
  await expectClosed('a stable address', { from: container, ...toName })

  const forged = pods[0]!.ipv4.replace(/2$/, '9')
  shell(container, `ip address add ${forged}/32 dev lo`)
  shell(host, `sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.${BRIDGE}.rp_filter=0`)
  expect(await datagramArrives({ from: container, to: remote, family: 'ipv4', source: forged })).toBe(false)

  // A cluster inside containers may use the addresses of our pod network.
  const nested = { ...neighbour, ipv4: '10.244.0.77' }
  shell(neighbour, `ip address add ${nested.ipv4}/32 dev lo`)
  shell(container, `ip route add ${nested.ipv4} via ${neighbour.ipv4}`)
  expect(await datagramArrives({ from: container, to: nested, family: 'ipv4' })).toBe(true)

  const argv = flannelette('why', container.ipv4, remote.ipv4, '--state-dir', host.stateDirectory)
  const why = await attempt(argv, { namespace: host.namespace, timeoutMs: 60_000 })
  expect(why.stdout + why.stderr).toContain('docker network connect flannelette')

  if (Type === 'vxlan') {
    // Masquerading would give the container's own tunnel packets the address of a node.
    const mac = shell(hosts[1]!, 'cat /sys/class/net/flannel.1/address').trim()
    shell(
      container,
      `ip link add own up type vxlan id 1 dstport 8472 remote ${hosts[1]!.ipv4}`,
      `ip route add ${remote.ipv4} dev own`,
      `ip neighbour add ${remote.ipv4} lladdr ${mac} dev own`,
    )
    const probe = { from: container, to: remote, family: 'ipv4', source: forged } as const
    expect(await datagramArrives(probe), 'a tunnel of its own').toBe(false)
    expect(shell(host, 'nft list ruleset ip')).toMatch(/udp dport 8472 \S+ \S+ counter packets [1-9]/)
    shell(container, 'ip link delete own')
  }

  network.configure({ Backend: { Type }, AllowFrom: [container.ipv4] })
  await network.start(FLAGS)
  await expectOpen('a container in AllowFrom', { from: container, to: remote, family: 'ipv4' })
  await expectClosed('another one', { from: neighbour, to: remote, family: 'ipv4' })
})
