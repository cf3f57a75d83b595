// Hosts on which the underlay is chosen, as the commands of `ip` that build them. test/guests/underlay-choice.test.ts builds
// them on a real kernel and records the answers of `ip` for the unit tests.
import { ROOT } from '../rules/source-tree.ts'

/** One line of JSON for each answer: host, arguments of `ip -json -details`, and its output or `null` for a failure. */
export const RECORDING = `${ROOT}/test/golden/underlay-hosts.jsonl`
/** The namespace that holds the other ends of all interfaces. */
export const SWITCH = 'flx-switch'

const addresses = (name: string, ...texts: string[]) => texts.map((text) => `address add dev ${name} ${text}`)
const device = (name: string, kind: string, ...texts: string[]) => [
  `link add name ${name} ${kind}`,
  `link set ${name} up`,
  ...addresses(name, ...texts),
]
const nic = (name: string, mtu: number, ...texts: string[]) => {
  return device(name, `mtu ${mtu} type veth peer netns ${SWITCH}`, ...texts)
}

const LEASED = 'valid_lft 86400 preferred_lft 86400'
const ETH0 = nic('eth0', 1500, '192.0.2.1/24', '2001:db8::1/64')
const ETH1 = nic('eth1', 9000, '198.51.100.1/24', '2001:db8:1::1/64')
const DEFAULTS = ['route add default via 192.0.2.254 metric 100', 'route add ::/0 via 2001:db8::fe']
const GROUP = [
  ...ETH0,
  ...ETH1,
  'nexthop add id 1 via 198.51.100.254 dev eth1',
  'nexthop add id 2 via 192.0.2.254 dev eth0',
  'nexthop add id 3 group 1/2',
  'route add default nhid 3',
]

/** A line with `=` is a kernel setting. */
export const HOSTS = {
  plain: [
    ...ETH0,
    ...ETH1,
    ...nic('eth2', 1500, '172.16.0.1/24'),
    ...nic('wlan0', 1500),
    ...addresses('eth0', '192.0.2.9/24 label eth0:1', '2001:db8::9/128'),
    'link property add dev eth1 altname enp0s8',
    'route add default via 198.51.100.254 metric 600',
    'route add 203.0.113.0/24 via 192.0.2.254 src 192.0.2.9',
    ...DEFAULTS,
  ],
  bare: nic('eth0', 1500),
  multipath: [
    ...ETH0,
    ...ETH1,
    'route add default nexthop via 198.51.100.254 nexthop via 192.0.2.254',
    'route add ::/0 via 2001:db8::fe',
    'route append ::/0 via 2001:db8:1::fe',
  ],
  'dead hop': [
    ...ETH0,
    ...ETH1,
    'route add default nexthop via 198.51.100.254 nexthop via 192.0.2.254',
    'link set eth1 down',
  ],
  'nexthop group': GROUP,
  'nexthop ids': ['net.ipv4.nexthop_compat_mode=0', ...GROUP],
  unreachable: [...ETH0, 'route add blackhole default', DEFAULTS[0]!, 'route add unreachable ::/0'],
  split: [...ETH0, ...ETH1, DEFAULTS[0]!, 'route add ::/0 via 2001:db8:1::fe'],
  'virtual IPs': [
    ...nic('eth0', 1500, '192.0.2.100/32', `192.0.2.1/24 ${LEASED}`, '192.0.2.101/24'),
    ...addresses('eth0', `2001:db8::1/64 ${LEASED}`, '2001:db8::100/128'),
    ...nic('eth1', 1500, '198.51.100.100/32', `198.51.100.1/32 ${LEASED}`),
    ...DEFAULTS,
  ],
  lifetimes: [
    'net.ipv6.conf.default.use_tempaddr=2',
    ...nic('eth0', 1500, '192.0.2.1/24 preferred_lft 0', `172.16.0.1/24 ${LEASED}`, '172.17.0.1/24'),
    ...addresses('eth0', `2001:db8::1/64 mngtmpaddr ${LEASED}`, '2001:db8:2::1/64 preferred_lft 0'),
    ...nic('eth1', 1500, '169.254.1.1/16 scope link', '198.51.100.1/24 preferred_lft 0'),
    ...DEFAULTS,
  ],
  pods: [
    ...device('cni0', 'type bridge', '10.244.1.1/24', 'fd00:10:244:1::1/64'),
    ...nic('pod0', 1450),
    'link set pod0 master cni0',
    ...device('flannel.1', 'type vxlan id 1 dstport 8472', '10.244.1.0/32'),
    ...device('flannel.2', 'type vxlan id 2 dstport 8472', '10.245.1.0/32'),
    'link set flannel.2 alias flannelette',
    ...device('kube-ipvs0', 'type dummy', '10.96.0.1/32'),
    ...nic('eth0', 1500, '10.0.0.1/24', 'fd00::1/64'),
  ],
  unnumbered: [
    ...addresses('lo', '203.0.113.1/32'),
    ...nic('eth0', 9000),
    ...nic('eth1', 4000),
    'route add default src 203.0.113.1 nexthop via inet6 fe80::1 dev eth0 nexthop via inet6 fe80::1 dev eth1',
  ],
  routed: [
    ...addresses('lo', '203.0.113.1/32', '2001:db8:f::1/128'),
    ...device('dummy0', 'type dummy', '203.0.113.2/32'),
    ...ETH0,
    ...ETH1,
    'route add 203.0.113.0/24 via 198.51.100.254 src 203.0.113.1',
  ],
  isolated: addresses('lo', '203.0.113.1/32'),
  'point-to-point': [
    ...nic('ppp0', 1492, '192.0.2.100/32', '192.0.2.1 peer 192.0.2.254'),
    ...nic('eth0', 1500, '198.51.100.100/32', '198.51.100.0/31'),
    ...nic('eth1', 1500, '203.0.113.1/32'),
    'route add default dev ppp0',
  ],
  bridge: [...ETH0, ...device('br0', 'type bridge', '192.0.2.1/24'), 'link set eth0 master br0'],
  bond: [
    ...nic('eth0', 1500),
    ...device('bond0', 'type bond', '192.0.2.1/24'),
    'link set eth0 down',
    'link set eth0 master bond0',
  ],
  vlan: [
    ...nic('eth0', 9000),
    ...device('eth0.7', 'link eth0 type vlan id 7', '198.51.100.1/24'),
    ...device('eth0.8', 'link eth0 mtu 1496 type vlan id 8', '192.0.2.1/24'),
    DEFAULTS[0]!,
  ],
  vrf: [
    ...ETH0,
    ...ETH1,
    ...device('red', 'type vrf table 10', '203.0.113.1/32'),
    'link set eth1 master red',
    'route add default via 198.51.100.254 vrf red',
    ...DEFAULTS,
  ],
} satisfies Record<string, readonly string[]>

export type HostName = keyof typeof HOSTS
