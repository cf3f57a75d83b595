// Nodes with IPv6, beside IPv4 or alone: their routes, filters and forwarding are judged as those of IPv4 are.
import { describe, expect, test } from 'vitest'
import { examine } from '../../../src/doctor/checks/all.ts'
import type { Facts } from '../../../src/doctor/facts.ts'
import { chainsOfIptables } from '../../../src/host/firewall/base-chains.ts'
import type { RouteInfo } from '../../../src/host/ip.ts'
import {
  firewallOf,
  IPV6_ROUTES,
  ip6tables,
  readable,
  routesOf,
  sysctl,
  testCheck,
  UNREADABLE,
  withIpv6,
  withIpv6Alone,
} from '../../support/commands/doctor-facts.ts'

const routes = (...more: RouteInfo[]) => routesOf('IPv6', readable([...IPV6_ROUTES, ...more]))
const WITHOUT_NETWORK = IPV6_ROUTES.filter(({ dst }) => dst !== 'fd00:10:244::/48')
const NO_NETWORK_ROUTE = routesOf('IPv6', readable(WITHOUT_NETWORK))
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
    ['unreadable', node(routesOf('IPv6', UNREADABLE)), 'unseen', /routes of IPv6: not permitted/],
  ])
})

describe.each(HOSTS)('filters of IPv6 %s', (_, node) => {
  testCheck('ip-forward', [['off', node(OFF), 'error', 'net.ipv6.conf.all.forwarding is 0']])

  testCheck('forward-policy', [
    [
      'drops',
      node(ip6tables('-P FORWARD DROP', '-A FORWARD -s 10.244.0.0/16 -j ACCEPT')),
      'error',
      /^ip6tables FORWARD drops by default and no rule accepts fd00:10:244::\/48/,
    ],
    [
      'accepts the network',
      node(ip6tables('-P FORWARD DROP', '-A FORWARD -s fd00:10::/32 -j ACCEPT')),
      'ok',
      /no firewall chain .*\(IPv6\)/,
    ],
    ['unreadable', node(firewallOf('IPv6', UNREADABLE)), 'unseen', 'firewall (IPv6): not permitted'],
  ])

  testCheck('firewall-port', [
    [
      'closed',
      node(ip6tables('-P INPUT DROP', '-A INPUT -p udp -m udp --dport 4789 -j ACCEPT')),
      'warning',
      /^ip6tables INPUT drops by default and no rule accepts UDP port 8472/,
    ],
    ['dropped', node(ip6tables('-P INPUT ACCEPT', DROP)), 'error', /^ip6tables INPUT has a rule that drops/],
    [
      'a peer dropped',
      node(ip6tables('-P INPUT ACCEPT', '-A INPUT -s 2001:db8::3/128 -j DROP')),
      'error',
      /^ip6tables INPUT has a rule that drops/,
    ],
    [
      'another host dropped',
      node(ip6tables('-P INPUT ACCEPT', '-A INPUT -s 2001:db8::3:4/128 -j DROP')),
      'ok',
      /accepts UDP 8472; needed from 2001:db8::2, 2001:db8::3$/,
    ],
  ])
})

test.each(HOSTS)('a healthy host with IPv6 %s has no problem and nothing unreadable', (_, node) => {
  expect(examine(node()).filter(({ severity }) => severity !== 'ok' && severity !== 'note')).toEqual([])
})

test('a fault of IPv6 is reported for IPv6 only, and a chain of both families once', () => {
  const bad = (facts: Facts) =>
    examine(facts).flatMap(({ severity, remedy }) => (severity === 'error' || severity === 'warning' ? [remedy] : []))
  expect(bad(withIpv6(OFF))).toEqual([expect.stringContaining('net.ipv6.conf.all.forwarding=1')])
  const value = [{ ...chainsOfIptables(`-P INPUT ACCEPT\n${DROP}`)[0]!, name: 'nft inet filter input' }]
  const chains = readable(value)
  expect(bad(withIpv6({ firewall: { IPv4: chains, IPv6: chains } }))).toEqual([
    expect.stringContaining('nft -a list chain inet filter input'),
  ])
  expect(bad(withIpv6(ip6tables('-P FORWARD DROP')))).toEqual([
    'ip6tables -I FORWARD -s fd00:10:244::/48 -j ACCEPT; ip6tables -I FORWARD -d fd00:10:244::/48 -j ACCEPT',
  ])
})
