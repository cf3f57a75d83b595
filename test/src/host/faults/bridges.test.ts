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

const inNetwork = (subnet: string, network: string) => [
  { subnet: parseIpPrefix(subnet)!, network: parseIpPrefix(network)! },
]

test.each([
  ['docker0', '172.17.0.1/16', '172.0.5.0/24', '172.0.0.0/8'],
  ['docker0', '172.17.0.1/16', '172.5.0.0/16', '172.0.0.0/8'],
  ['docker0', '172.30.0.1/24', '172.0.5.0/24', '172.0.0.0/8'],
  ['br-0123456789ab', '172.18.0.1/24', '172.0.5.0/24', '172.0.0.0/8'],
  ['podman0', '10.88.0.1/16', '10.0.5.0/24', '10.0.0.0/8'],
  ['podman1', '10.89.0.1/24', '10.0.5.0/24', '10.0.0.0/8'],
  ['virbr0', '192.168.122.1/24', '192.168.5.0/24', '192.168.0.0/16'],
  ['lan', '10.7.0.1/16', '10.0.5.0/24', '10.0.0.0/8'],
])('%s with its own range %s is no bridge of the pods of %s in %s', (name, cidr, subnet, network) => {
  const links = [bridge(name, cidr, 1500), link('veth1', { master: name })]
  expect(bridgeFaults(inNetwork(subnet, network), links)).toEqual([])
})

test.each([
  ["an earlier subnet from flannel's options", bridge('docker0', '172.0.7.1/24', 1450), '172.0.5.0/24'],
  ["a range that covers the node's subnet", bridge('docker0', '172.17.0.1/16', 1500), '172.17.0.0/24'],
])('docker0 with %s is moved, and not deleted', (_, docker0, subnet) => {
  expect(bridgeFaults(inNetwork(subnet, '172.0.0.0/8'), [docker0])).toMatchObject([
    { kind: 'stale', remedy: remedyWithCommands('systemctl restart docker') },
  ])
})
