// The faults of a bridge of pods, and their remedies.
import { expect, test } from 'vitest'
import { parseIpPrefix } from '../../../../dataplane/index.ts'
import { bridgeFaults } from '../../../../src/host/faults/bridges.ts'
import type { LinkInfo } from '../../../../src/host/ip.ts'
import { bridge, link } from '../../../support/commands/doctor-facts.ts'
import { remedyWithCommands } from '../../../support/commands/remedy-steps.ts'

const SUBNETS = [{ subnet: parseIpPrefix('10.244.1.0/24')!, network: parseIpPrefix('10.244.0.0/16')! }]

test.each([
  ['cni0', 'ip link delete cni0'],
  ['docker-flannel', 'flannelette docker-network'],
  ['podman1', 'flannelette podman-network'],
])('the remedy for an old subnet on the bridge %s changes what its new containers follow', (ifname, remedy) => {
  const stale = {
    ifname,
    linkinfo: { info_kind: 'bridge' },
    addr_info: [{ local: '10.244.7.129', prefixlen: 25 }],
  } as LinkInfo
  expect(bridgeFaults(SUBNETS, [stale])).toMatchObject([{ kind: 'stale', remedy: remedyWithCommands(remedy) }])
})

test('a bridge of another network is not deleted for one container with an address of the subnet', () => {
  const links = [bridge('br0', '192.0.2.1/24'), link('veth1', { master: 'br0' })]
  const ranges = [{ bridge: 'br0', range: parseIpPrefix('10.244.1.128/25')! }]
  expect(bridgeFaults(SUBNETS, links, { ranges })).toMatchObject([
    { remedy: remedyWithCommands('ip address add 10.244.1.129/25 dev br0') },
  ])
})

test('the remedy turns IPv6 on before it adds an address of that family', () => {
  const subnets = [...SUBNETS, { subnet: parseIpPrefix('fd00:1::/64')! }]
  const links = [bridge('cni0', '10.244.1.1/24'), link('veth1', { master: 'cni0' })]
  const settings = new Map([['net/ipv6/conf/cni0/disable_ipv6', '1']])
  const remedy = remedyWithCommands(
    'sysctl -w net.ipv6.conf.cni0.disable_ipv6=0',
    'ip address add fd00:1::1/64 dev cni0',
  )
  expect(bridgeFaults(subnets, links, { settings })).toMatchObject([{ remedy }])
})

test('a bridge whose pods have the right subnet only gets its address back', () => {
  const ranges = [{ bridge: 'cni0', range: SUBNETS[0]!.subnet }]
  expect(bridgeFaults(SUBNETS, [bridge('cni0', '10.244.7.1/24')], { ranges })).toMatchObject([
    {
      remedy: remedyWithCommands(
        'ip address replace 10.244.1.1/24 dev cni0',
        'ip address delete 10.244.7.1/24 dev cni0',
      ),
    },
  ])
})
