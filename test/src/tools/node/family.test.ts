// Nodes with IPv6, beside IPv4 or alone: their routes, filters and forwarding are judged as those of IPv4 are.
import { describe, expect, test } from 'vitest'
import type { RouteInfo } from '../../../../src/host/ip.ts'
import { examine } from '../../../../src/tools/doctor/checks/all.ts'
import type { Facts } from '../../../../src/tools/doctor/facts.ts'
import {
  bridge,
  IPV6_ROUTES,
  ip6tables,
  link,
  links,
  routesOf,
  sysctl,
  testCheck,
  withIpv6,
  withIpv6Alone,
  withStatus,
} from '../../../support/commands/doctor-facts.ts'
import { remedyMatching, remedyWithCommands } from '../../../support/commands/remedy-steps.ts'

const routes = (...more: RouteInfo[]) => routesOf('ipv6', [...IPV6_ROUTES, ...more])
const WITHOUT_NETWORK = IPV6_ROUTES.filter(({ dst }) => dst !== 'fd00:10:244::/48')
const NO_NETWORK_ROUTE = routesOf('ipv6', WITHOUT_NETWORK)
const OFF: Partial<Facts> = sysctl('net/ipv6/conf/all/forwarding', '0')
const DROP = '-A INPUT -p udp -m udp --dport 8472 -j DROP'

const HOSTS = [
  ['beside IPv4', withIpv6, '192\\.0\\.2\\.3'],
  ['alone', withIpv6Alone, '2001:db8::3'],
] as const

describe.each(HOSTS)('routes of IPv6 %s', (_, node, third) => {
  testCheck('network-route', [
    ['there', node({}), 'ok', 'fd00:10:244::/48 leads into flannel-v6.1'],
    ['missing', node(NO_NETWORK_ROUTE), 'error', 'route of fd00:10:244::/48 into flannel-v6.1 is missing'],
    [
      'of another program',
      node(routes({ dst: 'fd00:10:244::/48', dev: 'tun9' })),
      'error',
      'fd00:10:244::/48 already has a route of another program: dev tun9',
    ],
    [
      'a part elsewhere',
      node(routes({ dst: 'fd00:10:244:7::/64', dev: 'br-1' })),
      'warning',
      'fd00:10:244:7::/64 of the pod network leads to br-1, not into flannel-v6.1',
    ],
    [
      "a single pod's, of a peer",
      node(routes({ dst: 'fd00:10:244:3::17', gateway: 'fe80::9', dev: 'eth0' })),
      'error',
      new RegExp(`fd00:10:244:3::17/128 .* via fe80::9 to eth0, .*: pods of ${third} are unreachable`),
    ],
    [
      'a blackhole for the own subnet',
      node(routes({ dst: 'fd00:10:244:1::/64', type: 'blackhole', protocol: '142' })),
      'ok',
      'leads into flannel-v6.1',
    ],
    ['unreadable', node({ unread: { routes: 'not permitted' } }), 'unseen', /routes of IPv6: not permitted/],
  ])
})

describe.each(HOSTS)('filters of IPv6 %s', (_, node) => {
  testCheck('ip-forward', [['off', node(OFF), 'error', 'net.ipv6.conf.all.forwarding is 0']])

  testCheck('forward-policy', [
    ['drops', node(ip6tables(':FORWARD DROP')), 'error', 'dropped by ip6tables filter FORWARD (policy drop)'],
    ['accepts the network', node(ip6tables(':FORWARD DROP', '-A FORWARD -s fd00:10::/32 -j ACCEPT')), 'ok', 'forwards'],
  ])

  testCheck('firewall-port', [
    ['dropped', node(ip6tables(DROP)), 'error', 'dropped by ip6tables filter INPUT rule 1'],
    ['a peer dropped', node(ip6tables('-A INPUT -s 2001:db8::3/128 -j DROP')), 'error', /^UDP from 2001:db8::3 /],
    ['another host dropped', node(ip6tables('-A INPUT -s 2001:db8::3:4/128 -j DROP')), 'ok', 'accepts UDP 8472'],
  ])
})

describe.each(HOSTS)('subnets of IPv6 %s', (_, node) => {
  const own = 'fd00:10:244:1::1/64'
  const { lease, node: local } = node().view.status!
  const moved = withStatus({ lease, node: { ...local!, ipv6Network: 'fd00:99::/48' } })
  testCheck('lease', [['outside', moved, 'error', 'fd00:10:244:1::/64 lies outside the network fd00:99::/48']])
  testCheck('bridge-address', [
    [
      'previous',
      node(links(bridge('pods', 'fd00:10:244:8::1/64'), link('cni0'))),
      'error',
      'pods has fd00:10:244:8::1/64',
    ],
  ])
  testCheck('subnet-twice', [
    ['two bridges', node(links(bridge('a', own), bridge('b', own))), 'error', 'two interfaces'],
  ])
})

test.each(HOSTS)('a healthy host with IPv6 %s has no problem and nothing unreadable', (_, node) => {
  expect(examine(node()).filter(({ severity }) => severity !== 'ok' && severity !== 'note')).toEqual([])
})

test('a fault of IPv6 is reported for IPv6 only', () => {
  const bad = (facts: Facts) =>
    examine(facts).flatMap(({ severity, remedy }) => (severity === 'error' || severity === 'warning' ? [remedy] : []))
  expect(bad(withIpv6(OFF))).toEqual([remedyWithCommands('sysctl -w net.ipv6.conf.all.forwarding=1')])
  const bridges = ['10.244.1.1/24', 'fd00:10:244:1::1/64'].map((cidr) => bridge('cni0', cidr, 1430))
  const dualStack = { ...bridges[0]!, addr_info: bridges.flatMap(({ addr_info = [] }) => addr_info) }
  const others = withIpv6().links.filter(({ ifname }) => ifname !== 'cni0')
  const remedies = bad(withIpv6({ ...ip6tables(':FORWARD DROP'), ...links(...others, dualStack) }))
  const rules = ['-i cni0 -o flannel-v6.1', '-i flannel-v6.1 -o cni0'].map(
    (devices) => `ip6tables -A FORWARD ${devices} -s fd00:10:244::/48 -d fd00:10:244::/48 -j ACCEPT`,
  )
  expect(remedies).toEqual([remedyWithCommands(...rules)])
  expect(remedies).toEqual([remedyMatching('all ports between pods')])
})
