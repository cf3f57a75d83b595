// What the view of a node of flanneld concludes from the kernel's tables and the leases.
import { expect, test } from 'vitest'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'
import type { LinkInfo } from '../../../../src/host/ip.ts'
import { makeLease, parseLeaseValue, parseSubnetKey } from '../../../../src/model/lease/flannel-json.ts'
import type { Lease } from '../../../../src/model/lease/lease.ts'
import { type Evidence, type StoreContent, UNKNOWN_STORE } from '../../../../src/tools/flanneld/node.ts'
import { viewOfEvidence } from '../../../../src/tools/flanneld/view.ts'
import { findingsThatBlock } from '../../../../src/tools/node/node-view.ts'
import { CONFIG, flannelValue } from '../../../support/etcd/etcd-network.ts'

const macOf = (host: number): string => `02:00:00:00:00:0${host}`

function lease(subnet: number, host = subnet, mac = host): Lease {
  const value = parseLeaseValue(flannelValue(`192.0.2.${host}`, macOf(mac)))
  return makeLease(parseSubnetKey(`10.244.${subnet}.0-24`)!, value, null, 1)
}

function link(ifname: string, local: string, mtu: number): LinkInfo {
  return {
    ifindex: 2,
    ifname,
    mtu,
    flags: ['UP'],
    addr_info: [{ family: 'inet', local, prefixlen: 32, scope: 'global' }],
  }
}

function withLeases(leases: Lease[], config = CONFIG): { store: StoreContent } {
  return { store: { ...UNKNOWN_STORE, leases, config: parseNetworkConfig(config) } }
}

const ETH0 = link('eth0', '192.0.2.1', 1500)
const VTEP: LinkInfo = {
  ...link('flannel.1', '10.244.1.0', 1450),
  address: macOf(1),
  linkinfo: { info_kind: 'vxlan', info_data: { id: 1, port: 8472, link: 'eth0', local: '192.0.2.1' } },
}
const DIRECT_ROUTE = { dst: '10.244.2.0/24', gateway: '192.0.2.2', dev: 'eth0' }
const HEALTHY: Evidence = {
  settings: {
    pid: 9,
    launch: { by: 'systemd', unit: 'flanneld', program: 'flanneld' },
    subnetFile: '/run/flannel/subnet.env',
    cniDirectory: '/etc/cni/net.d',
    ifaces: [],
    publicIp: '',
    nodeName: 'node1',
    stores: [],
  },
  ...withLeases([lease(1), lease(2)]),
  subnetText: 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\n',
  links: [ETH0, VTEP],
  routes: { ipv4: [{ dst: '10.244.2.0/24', gateway: '10.244.2.0', dev: 'flannel.1', flags: ['onlink'] }], ipv6: [] },
  neighbours: [{ dst: '10.244.2.0', lladdr: macOf(2), dev: 'flannel.1', state: ['PERMANENT'] }],
  fdb: [{ mac: macOf(2), ifname: 'flannel.1', dst: '192.0.2.2' }],
}

function problemsOf(changes: Partial<Evidence>): string[] {
  const { findings } = viewOfEvidence({ ...HEALTHY, ...changes }).flanneld
  const problems = findings.filter(({ severity }) => severity === 'error' || severity === 'warning')
  return problems.map(({ message, remedy }) => `${message}; ${remedy}`)
}

test.each<[string, Partial<Evidence>]>([
  ['a tunnel', {}],
  ['a direct route', { routes: { ipv4: [DIRECT_ROUTE], ipv6: [] }, neighbours: [], fdb: [] }],
  ['a public address behind NAT', withLeases([lease(1, 8, 1), lease(2)])],
  ['no store', { store: UNKNOWN_STORE }],
])('a healthy node with %s has no problem', (_, changes) => {
  expect(problemsOf(changes)).toEqual([])
})

test.each<[RegExp, Partial<Evidence>]>([
  [/^the route to 10.244.2.0\/24 .*is missing.*`systemctl restart flanneld`/, { routes: { ipv4: [], ipv6: [] } }],
  [/^the ARP entry .* is missing/, { neighbours: [] }],
  [/^the FDB entry .* is missing/, { fdb: [] }],
  [/flannel.1 is gone/, { links: [ETH0] }],
  [/flannel.1 is down/, { links: [ETH0, { ...VTEP, flags: [] }] }],
  [/flannel.1 has lost its address/, { links: [ETH0, { ...VTEP, addr_info: [] }] }],
  [/lies outside flannel's network/, { subnetText: HEALTHY.subnetText.replace('244.0.0', '5.0.0') }],
])('with and without the store: %s', (problem, changes) => {
  expect(problemsOf(changes)[0]).toMatch(problem)
  expect(problemsOf({ ...changes, store: UNKNOWN_STORE })[0]).toMatch(problem)
})

test.each<[RegExp, Partial<Evidence>]>([
  [/^the ARP entry .* is stale/, withLeases([lease(1), lease(2, 2, 7)])],
  [/^the FDB entry .* is stale/, withLeases([lease(1), lease(2, 7, 2)])],
  [/is stale: no lease .*`ip route delete 10.244.2.0\/24 via 10.244.2.0`/, withLeases([lease(1)])],
  [/leads to 192.0.2.7 on eth0/, { routes: { ipv4: [{ ...DIRECT_ROUTE, gateway: '192.0.2.7' }], ipv6: [] } }],
  [/no lease for this node/, withLeases([lease(2)])],
  [/has leased this node's subnet 10.244.1.0\/24 to 192.0.2.7/, withLeases([lease(1, 7), lease(2)])],
  [/peers send to 02:00:00:00:00:07/, withLeases([lease(1, 1, 7), lease(2)])],
  [/uses the backend vxlan, but .* host-gw/, withLeases([lease(1), lease(2)], CONFIG.replace('vxlan', 'host-gw'))],
  [/runs, but has written no subnet/, { ...withLeases([]), subnetText: '' }],
])('by the store: %s', (problem, changes) => {
  expect(problemsOf(changes)).toEqual([expect.stringMatching(problem)])
})

test('the route of a lease that cannot be read is not stale, so no remedy deletes it', () => {
  const unreadable = [{ key: null, name: '10.244.2.0-24', why: 'it is not JSON' }]
  const store = { ...withLeases([lease(1)]).store, unreadable }
  expect(problemsOf({ store })).not.toContainEqual(expect.stringContaining('ip route delete'))
})

test('a wrong MAC cuts off the peers behind the tunnel, but not those with a direct route', () => {
  const evidence = { ...HEALTHY, ...withLeases([lease(1, 1, 7), lease(2)]) }
  expect(findingsThatBlock(viewOfEvidence(evidence).flanneld, '10.244.2.2')).toHaveLength(1)
  expect(
    findingsThatBlock(
      viewOfEvidence({ ...evidence, routes: { ipv4: [DIRECT_ROUTE], ipv6: [] } }).flanneld,
      '10.244.2.2',
    ),
  ).toEqual([])
})

test.each([
  ['host-gw', 1500, VTEP],
  ['wireguard', 1420, link('flannel-wg', '10.244.1.0', 1420)],
  ['ipip', 1480, link('flannel.ipip', '10.244.1.0', 1480)],
])('without the store, %s is known by its MTU of %i and the devices', (backend, mtu, device) => {
  const subnetText = HEALTHY.subnetText.replace('1450', `${mtu}`)
  const evidence = {
    ...HEALTHY,
    store: UNKNOWN_STORE,
    subnetText,
    links: [ETH0, device],
    routes: { ipv4: [DIRECT_ROUTE], ipv6: [] },
  }
  expect(viewOfEvidence(evidence).status.node).toMatchObject({ backend, underlayInterface: 'eth0' })
})
