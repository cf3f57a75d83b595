// The choice of a pod network that the host does not use.
import { expect, test } from 'vitest'
import type { LinkInfo, RouteInfo } from '../../../../src/host/ip.ts'
import { choosePodNetwork, usedPrefixes } from '../../../../src/setup/node/pod-network.ts'

const linkWith = (local: string, prefixlen: number): LinkInfo => ({
  ...{ ifindex: 2, ifname: 'eth0', flags: [], mtu: 1500 },
  addr_info: [{ family: 'inet', local, prefixlen, scope: 'global' }],
})

test.each<[string, LinkInfo[], RouteInfo[], string, string]>([
  ['a home network', [linkWith('192.168.1.5', 24)], [{ dst: 'default', gateway: '192.168.1.1' }], '', '10.244.0.0/16'],
  ['the half routes of a VPN', [], [{ dst: '0.0.0.0/1' }, { dst: '128.0.0.0/1' }], '', '10.244.0.0/16'],
  ['an interface that is down', [linkWith('10.244.3.1', 24)], [], '', '10.245.0.0/16'],
  ['a route to one address', [], [{ dst: '10.244.9.9', table: '7' }], '', '10.245.0.0/16'],
  ['a gateway outside its prefixes', [], [{ dst: 'default', gateway: '10.244.0.1' }], '', '10.245.0.0/16'],
  ['a name server', [], [], 'search lan\nnameserver 10.244.0.53\n', '10.245.0.0/16'],
  ['a route to all of 10/8', [], [{ dst: '10.0.0.0/8' }, { dst: '172.31.0.0/20' }], '', '172.30.0.0/16'],
])('a host with %s', (_, links, routes, resolvers, network) => {
  expect(choosePodNetwork(usedPrefixes(links, routes, resolvers))).toBe(network)
})

test('a host that routes all private networks must name one', () => {
  const used = usedPrefixes([], [{ dst: '10.0.0.0/8' }, { dst: '172.16.0.0/12' }], '')
  expect(() => choosePodNetwork(used)).toThrow('cannot choose a pod network')
})
