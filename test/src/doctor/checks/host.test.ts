// What doctor finds about forwarding, filters and network managers, each on a host where one thing is wrong.
import type { ManagedDevice } from '../../../../src/doctor/facts.ts'
import {
  firewallOf,
  iptables,
  neverRun,
  readable,
  sysctl,
  testCheck,
  UNREADABLE,
} from '../../../support/commands/doctor-facts.ts'

const managed = (device: string, by: ManagedDevice['by']) => ({ managed: readable([{ device, by }]) })

testCheck('ip-forward', [
  ['off', sysctl('net/ipv4/ip_forward', '0'), 'error', /ip_forward is 0/],
  ['off on the bridge', sysctl('net/ipv4/conf/cni0/forwarding', '0'), 'error', /cni0 does not forward/],
  ['unreadable', { settings: new Map() }, 'unseen', /not readable/],
])

testCheck('forward-policy', [
  ['drops', iptables('-P FORWARD DROP'), 'error', 'no rule accepts 10.244.0.0/16'],
  ['drops before the start', neverRun(iptables('-P FORWARD DROP')), 'warning', /drops by default/],
  [
    'accepts the network',
    iptables('-P FORWARD DROP', '-A FORWARD -s 10.244.0.0/16 -j ACCEPT'),
    'ok',
    /no firewall chain/,
  ],
  ['unreadable', firewallOf('IPv4', UNREADABLE), 'unseen', /not permitted/],
])

testCheck('br-netfilter', [
  ['off, with CNI', sysctl('net/bridge/bridge-nf-call-iptables', '0'), 'warning', /is 0/],
  ['no module, no CNI', { settings: new Map(), cniConfigs: null }, 'note', /not loaded/],
])

testCheck('managed-device', [
  ['NetworkManager', managed('flannel.1', 'NetworkManager'), 'warning', 'NetworkManager manages flannel.1'],
  ['the underlay interface', managed('eth0', 'systemd-networkd'), 'ok', /no network manager/],
])
