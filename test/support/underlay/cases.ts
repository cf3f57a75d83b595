// The table of cases for the choice of the underlay: what each host of hosts.ts chooses with which flags.

import { describe, expect, test } from 'vitest'
import { formatAddress, parseIpv4, parseIpv6, parseIpv6Prefix, parsePrefix } from '../../../dataplane/index.ts'
import { inOneLine } from '../../../src/base/errors.ts'
import { FlagValues } from '../../../src/config/flag-values.ts'
import { runOptions } from '../../../src/config/options.ts'
import type { LastUnderlay } from '../../../src/host/underlay/attachment.ts'
import { type ShowIp, selectUnderlay } from '../../../src/host/underlay/select.ts'
import type { HostName } from './hosts.ts'

/**
 * Behaviour, input, and parts of the outcome. The input has flags as `name=value`, and `ipv6` or `dual`, `was=ADDRESS` for
 * the previous lease, `running` for a node that runs. An outcome is `INTERFACE ADDRESSES MTU by REASONS`, or the error.
 */
type Case = readonly [behaviour: string, input: string, beginning: string, ...parts: string[]]

// biome-ignore format: one case in each line
const CASES: Record<HostName, readonly Case[]> = {
  plain: [
    ['the default route with the lowest metric decides', '', 'eth0 192.0.2.1 1500 by default route'],
    ['one interface serves both families', 'dual', 'eth0 192.0.2.1 2001:db8::1 '],
    ['a name selects', 'iface=eth1', 'eth1 198.51.100.1 9000 by --iface eth1'],
    ['an altname selects', 'iface=enp0s8', 'eth1 198.51.100.1 '],
    ['a label selects its address', 'iface=eth0:1', 'eth0 192.0.2.9 '],
    ['a named address beats the previous one', 'iface=192.0.2.9 was=192.0.2.1', 'eth0 192.0.2.9 '],
    ['an address of either family selects', 'dual iface=2001:db8::9', 'eth0 192.0.2.1 2001:db8::9 '],
    ['the public address selects', 'public-ip=198.51.100.1', 'eth1 198.51.100.1 9000 by --public-ip 198.51.100.1'],
    ['the public IPv6 address selects', 'dual public-ipv6=2001:db8:1::1', 'eth1 ', 'by --public-ipv6'],
    ['a public address of an unused family is ignored', 'ipv6 public-ip=198.51.100.1', 'eth0 2001:db8::1 '],
    ['a public address of the interface is bound', 'iface=eth0 public-ip=192.0.2.9', 'eth0 192.0.2.9 '],
    ['a public address behind NAT is not bound', 'iface=eth1 public-ip=203.0.113.5', 'eth1 198.51.100.1 '],
    ['a public address alone must be local', 'public-ip=203.0.113.5', 'no interface has the address 203.0.113.5'],
    ['unusable flags are passed over', 'iface=eth7 iface=wlan0 iface=eth1', 'eth1 ', 'no interface eth7', 'wlan0 has no'],
    ['names come before patterns and routes', 'iface-can-reach=203.0.113.5 iface-regex=eth2 iface=eth1', 'eth1 '],
    ['patterns come before routes', 'iface-can-reach=203.0.113.5 iface-regex=eth2', 'eth2 '],
    ['a pattern takes the address that matches', 'iface-regex=2\\.9', 'eth0 192.0.2.9 '],
    ['a pattern matches addresses before names', 'iface-regex=eth0|98\\.51', 'eth1 '],
    ['a pattern matches altnames', 'iface-regex=^enp', 'eth1 '],
    ['a pattern for IPv4 serves both families', 'dual iface-regex=^198', 'eth1 198.51.100.1 2001:db8:1::1 '],
    ['a pattern for IPv6 serves both families', 'dual iface-regex=db8:1:', 'eth1 198.51.100.1 2001:db8:1::1 '],
    ['a match in both families comes first', 'dual iface-regex=^19|db8:1:', 'eth1 '],
    ['a sufficient family serves where the other is missing', 'dual sufficient iface-regex=^172', 'eth2 172.'],
    ['a sufficient family does not exclude the other', 'dual sufficient iface-regex=^198', 'eth1 198.51.100.1 2001:'],
    ['a match that lacks a family says so', 'dual iface-regex=^172', 'interface eth2 has no usable IPv6 address'],
    ['a pattern without a match is refused', 'iface-regex=^ib', 'no interface has an address or name that matches'],
    ['of several matches the previous one wins', 'iface-regex=^eth was=172.16.0.1', 'eth2 '],
    ['a route gives its source address', 'iface-can-reach=203.0.113.5', 'eth0 192.0.2.9 '],
    ['the route to an own address gives its interface', 'iface-can-reach=198.51.100.1', 'eth1 198.51.100.1 9000'],
    ['another default route changes no identity', 'was=172.16.0.1', "eth2 172.16.0.1 1500 by address of this node's lease"],
    ['a flag may change the identity', 'iface=eth1 was=192.0.2.1', 'eth1 '],
    ['a running node follows a renamed interface', 'running iface=old0 was=172.16.0.1', 'eth2 172.16.0.1 '],
    ['a start refuses an unknown name', 'iface=old0 was=172.16.0.1', 'there is no interface old0', 'with --iface: eth0 (192.0.2.1), eth1'],
    ['lo is refused', 'iface=lo', 'interface lo has no usable IPv4 address: 127.0.0.1 is a loopback address'],
    ['127.0.0.1 is refused', 'iface=127.0.0.1', 'interface lo has no usable IPv4 address'],
    ['::1 is refused', 'ipv6 iface=::1', 'interface lo has no usable IPv6 address: ::1 is a loopback address'],
  ],
  bare: [
    ['a missing default route is named', '', 'there is no IPv4 default route in the main table. First give an interface an IPv4 address'],
    ['a missing route is named', 'iface-can-reach=203.0.113.5', 'there is no route (--iface-can-reach 203.0.113.5)'],
  ],
  multipath: [
    ['the first next hop is taken, and all are named', '', 'eth1 198.51.100.1 9000 by default route; next hops on eth1, eth0'],
    ['IPv6 routes of equal metric are next hops', 'ipv6', 'eth0 2001:db8::1 ', 'next hops on eth0, eth1'],
    ['the families may list their hops in any order', 'dual', 'eth1 198.51.100.1 2001:db8:1::1 '],
    ['the hop with the previous address wins', 'was=192.0.2.1', 'eth0 192.0.2.1 1500 by default route'],
  ],
  'dead hop': [['a next hop that is down is passed over', '', 'eth0 ']],
  'nexthop group': [['the first member is taken', '', 'eth1 ', 'next hops on eth1, eth0']],
  'nexthop ids': [['a route without devices is resolved', '', 'eth1 ', 'next hops on eth1, eth0']],
  unreachable: [
    ['a blackhole default route is passed over', '', 'eth0 '],
    ['an unreachable default route is named', 'ipv6', 'the IPv6 default route is of type unreachable. Choose one'],
  ],
  split: [['default routes by two interfaces are refused', 'dual', 'the default routes use', 'IPv4 eth0 and IPv6 eth1']],
  'virtual IPs': [
    ['the DHCP address beats them', '', 'eth0 192.0.2.1 ', '.100/32 looks like a virtual IP', '.101/24 is a secondary'],
    ['the SLAAC address beats them', 'ipv6', 'eth0 2001:db8::1 ', '::100/128 looks like a virtual IP'],
    ['a leased /32 beats them', 'iface=eth1', 'eth1 198.51.100.1 '],
    ['a pattern does not prefer them', 'iface-regex=^192', 'eth0 192.0.2.1 '],
    ['the previous address beats all', 'iface=eth0 was=192.0.2.100', 'eth0 192.0.2.100 ', "not the address of this node's"],
    ['a previous address that is gone is ignored', 'was=192.0.2.77', 'eth0 192.0.2.1 '],
  ],
  lifetimes: [
    ['a permanent address comes first', '', 'eth0 172.17.0.1 ', '192.0.2.1/24 is deprecated', '172.16.0.1/24 expires'],
    ['temporary and deprecated addresses come last', 'ipv6', 'eth0 2001:db8::1 ', 'is temporary', 'is deprecated'],
    ['a temporary source address is not taken', 'ipv6 iface-can-reach=2001:db8::7', 'eth0 2001:db8::1 '],
    ['deprecated previous addresses stay', 'dual was=192.0.2.1 was=2001:db8:2::1', 'eth0 192.0.2.1 2001:db8:2::1 '],
    ['a deprecated address beats a link-local one', 'iface=eth1', 'eth1 198.51.100.1 '],
  ],
  pods: [
    ['a pattern passes over devices of pods and services', 'iface-regex=^10\\.', 'eth0 10.0.0.1 '],
    ['a pattern for IPv6 does too', 'ipv6 iface-regex=^fd00', 'eth0 fd00::1 '],
    ['a pattern for names does too', 'iface-regex=[a-z]0$', 'eth0 '],
    ['the bridge is refused by name', 'iface=cni0', 'cni0 has an address of the pod network 10.244.0.0/16'],
    ['our overlay device is refused', 'iface=flannel.2', 'flannel.2 is our own overlay device', '--iface: kube-ipvs0'],
  ],
  unnumbered: [["the route's source on lo takes the smallest MTU of the uplinks", '', 'eth1 203.0.113.1 4000 ']],
  routed: [
    ['an address on lo takes the MTU of the uplink', 'iface=lo', 'eth1 203.0.113.1 9000 ', 'the address is on lo'],
    ['an address on a dummy device does too', 'iface=dummy0', 'eth1 203.0.113.2 9000 '],
    ['without a router the smallest MTU counts', 'ipv6 iface=lo', 'eth0 2001:db8:f::1 1500 '],
    ['a route gives its source address on lo', 'iface-can-reach=203.0.113.5', 'eth1 203.0.113.1 9000 '],
    ['a public address on lo is bound', 'iface=eth0 public-ip=203.0.113.1', 'eth0 203.0.113.1 1500 '],
  ],
  isolated: [['an address on lo needs an uplink', 'iface=lo', 'lo is a loopback device, and no route leads out']],
  'point-to-point': [
    ['an address with a peer beats a /32', '', 'ppp0 192.0.2.1 1492 '],
    ['a /31 beats a /32', 'iface=eth0', 'eth0 198.51.100.0 '],
    ['a /32 alone is taken', 'iface=eth1', 'eth1 203.0.113.1 '],
  ],
  bridge: [
    ['a port stands for its bridge', 'iface=eth0', 'br0 192.0.2.1 1500 by --iface eth0; upper device of eth0'],
    ['an address on port and bridge selects the bridge', 'iface=192.0.2.1', 'br0 '],
    ['an address on the port alone is refused', 'ipv6 iface=eth0', 'eth0 is a port of br0, interface br0 has no usable'],
  ],
  bond: [['a port stands for its bond', 'iface-regex=^eth', 'bond0 192.0.2.1 ']],
  vlan: [
    ['a VLAN has its own MTU', '', 'eth0.8 192.0.2.1 1496 '],
    ['a trunk stands for the VLAN with the previous address', 'iface=eth0 was=192.0.2.1', 'eth0.8 '],
    ['a new node must name the VLAN', 'iface=eth0', 'interface eth0 has no usable', 'eth0.7 (198.51.100.1), eth0.8'],
  ],
  vrf: [
    ['the default route of a VRF does not count', '', 'eth0 '],
    ['a member is not a port', 'iface=eth1', 'eth1 198.51.100.1 9000 by --iface eth1; in VRF red'],
    ['the VRF device is refused', 'iface=red', 'red is a VRF, not one of its interfaces'],
  ],
}

/** Returns the outcome for an input in the form of the table. */
export async function outcomeOf(input: string, show: ShowIp, last?: LastUnderlay): Promise<string> {
  const words = new Map<string, string[]>()
  for (const [name = '', value = ''] of input.split(' ').map((word) => word.split('='))) {
    words.set(name, [...(words.get(name) ?? []), value])
  }
  const request = {
    families: (['ipv6', 'dual'] as const).find((one) => words.has(one)) ?? ('ipv4' as const),
    podPrefixes: [parsePrefix('10.244.0.0/16')!, parseIpv6Prefix('fd00:10:244::/48')!],
    previous: (words.get('was') ?? []).map((text) => parseIpv4(text) ?? parseIpv6(text)!),
    sufficient: words.has('sufficient') ? ('ipv4' as const) : undefined,
    isRunning: words.has('running'),
    last,
  }
  try {
    const chosen = await selectUnderlay(runOptions(new FlagValues(words, {})), request, show)
    const { name, addresses, mtuBytes, how, passedOver } = chosen
    return [name, ...addresses.map(formatAddress), mtuBytes, 'by', how, ...passedOver].join(' ')
  } catch (error) {
    return inOneLine(error)
  }
}

/** Declares a test for each case. `obstacle`: why they cannot run here. */
export function testUnderlayCases(
  show: <T>(host: HostName, args: readonly string[]) => Promise<T[]>,
  obstacle: string | null = null,
): void {
  describe.each(Object.keys(CASES) as HostName[])('%s', (host) => {
    for (const [behaviour, input, beginning, ...parts] of CASES[host]) {
      test(behaviour, async (context) => {
        if (obstacle !== null) context.skip(obstacle)
        const outcome = await outcomeOf(input, (...args) => show(host, args))
        expect(outcome.slice(0, beginning.length), outcome).toBe(beginning)
        for (const part of parts) expect(outcome).toContain(part)
      })
    }
  })
}
