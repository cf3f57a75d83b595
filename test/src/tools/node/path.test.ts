// Which paths lead to a peer, from the status and its lease: a table over what both nodes have.
import { describe, expect, test } from 'vitest'
import type { PeerView } from '../../../../src/tools/node/node-view.ts'
import { type PathOrigin, pathsTo, probedPaths } from '../../../../src/tools/node/path.ts'
import { HOST_GW, LOCAL, ONE_TUNNEL, TWO_TUNNELS } from '../../../support/commands/described-network.ts'
import { peer, withIpv6, withIpv6Alone } from '../../../support/commands/doctor-facts.ts'

const DUAL = withIpv6().view.peers[0]!
const HOST = '192.0.2.2'
const HOST6 = '2001:db8::2'
const VTEP = '10.244.2.0'
const VTEP6 = 'fd00:10:244:2::'
const DUAL_HOST_GW: PathOrigin = { ...HOST_GW, carriesIpv6: true }

type Way = 'tunnel' | 'direct' | 'none'
const by = (ipv4: Way, ipv6: Way, more: Partial<PeerView> = {}): PeerView => ({
  ...DUAL,
  ways: [
    { subnet: DUAL.subnet, way: ipv4, why: '' },
    { subnet: DUAL.ipv6Subnet!, way: ipv6, why: '' },
  ],
  ...more,
})
const described = (paths: ReturnType<typeof pathsTo>) => {
  return paths.map(({ kind, tunnel, respondingIp, steps }) => [kind, tunnel.device, respondingIp, steps.join(' ')])
}

const TUNNEL = ['tunnel', 'flannel.1', VTEP, 'underlay vtep sizes pod-side']
const ROUTE = ['route', 'flannel.1', HOST, 'underlay route sizes pod-side']
const ROUTE6 = ['route', 'flannel-v6.1', HOST6, 'underlay route sizes pod-side']
const SEPARATE = ['tunnel', 'flannel-v6.1', VTEP6, 'underlay vtep sizes']
const SHARED = ['tunnel', 'flannel.1', VTEP6, 'vtep']

describe('paths to a peer', () => {
  test.each<[string, PeerView, PathOrigin, readonly (readonly string[])[]]>([
    ['IPv4 only', peer(2), TWO_TUNNELS, [TUNNEL]],
    ['this node has no IPv6', DUAL, LOCAL, [TUNNEL]],
    ['a tunnel for each family', DUAL, TWO_TUNNELS, [TUNNEL, SEPARATE]],
    ['one tunnel for both families', DUAL, ONE_TUNNEL, [TUNNEL, SHARED]],
    ['the peer has no IPv6 address of its host', { ...DUAL, publicIpv6: null }, TWO_TUNNELS, [TUNNEL, SHARED]],
    ['no tunnel', peer(2), HOST_GW, [['route', '', HOST, ROUTE[3]!]]],
    ['no tunnel, both families', DUAL, DUAL_HOST_GW, [HOST, HOST6].map((host) => ['route', '', host, ROUTE[3]!])],
    ['routes of both families past their tunnels', by('direct', 'direct'), TWO_TUNNELS, [ROUTE, ROUTE6]],
    ['a route of IPv6 alone', by('tunnel', 'direct'), TWO_TUNNELS, [TUNNEL, ROUTE6]],
    ['a route of IPv4 alone', by('direct', 'tunnel'), TWO_TUNNELS, [ROUTE, SEPARATE]],
    [
      'a route of IPv4 beside its tunnel',
      by('direct', 'tunnel'),
      ONE_TUNNEL,
      [ROUTE, [...SHARED.slice(0, 3), 'vtep sizes']],
    ],
    ['IPv6 is pending beside a tunnel', by('tunnel', 'none'), TWO_TUNNELS, [TUNNEL, SHARED]],
    ['both are pending', by('none', 'none'), TWO_TUNNELS, [ROUTE, ROUTE6]],
    [
      'a route of IPv6 without an address to lead to',
      by('direct', 'direct', { publicIpv6: null }),
      TWO_TUNNELS,
      [ROUTE],
    ],
    ['a subnet that cannot be read', { ...DUAL, subnet: 'none' }, TWO_TUNNELS, []],
  ])('%s', (_, one, local, expected) => {
    expect(described(pathsTo(one, local))).toEqual(expected)
  })

  test('of a node with IPv6 alone is one, through its device', () => {
    const local = { ...TWO_TUNNELS, tunnels: { ipv4: TWO_TUNNELS.tunnels.ipv6, ipv6: TWO_TUNNELS.tunnels.ipv6 } }
    const [one] = withIpv6Alone().view.peers
    const [path, ...more] = pathsTo(one!, local)
    expect(path).toMatchObject({ family: 'ipv6', respondingIp: VTEP6, bridgeIp: 'fd00:10:244:2::1', publicIp: HOST6 })
    expect(more).toEqual([])
    const pending = { ...one!, ways: [{ subnet: one!.subnet, way: 'none', why: '' } as const] }
    expect(described(pathsTo(pending, local))).toEqual([['route', 'flannel-v6.1', HOST6, ROUTE[3]]])
  })

  test('for the peer matrix are those that packets take, in both families; a pending subnet has its tunnel', () => {
    const answering = (peer: PeerView, local: PathOrigin) => probedPaths(peer, local).map((path) => path.respondingIp)
    expect(answering(by('direct', 'direct'), TWO_TUNNELS)).toEqual([HOST, HOST6])
    expect(answering(DUAL, DUAL_HOST_GW)).toEqual([HOST, HOST6])
    expect(described(probedPaths(by('none', 'none'), TWO_TUNNELS))).toEqual([TUNNEL, SEPARATE])
  })
})
