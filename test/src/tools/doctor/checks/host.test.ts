// What doctor finds about forwarding and filters, each on a host where one thing is wrong.
import { expect, test } from 'vitest'
import { bridge, findingsOf, healthy, sysctl, testCheck } from '../../../../support/commands/doctor-facts.ts'
import { remedyMatching, remedyWithCommands } from '../../../../support/commands/remedy-steps.ts'
import { savedRules } from '../../../../support/firewall/described-host.ts'

testCheck('ip-forward', [
  ['off', sysctl('net/ipv4/ip_forward', '0'), 'error', /ip_forward is 0/],
  ['off on the bridge', sysctl('net/ipv4/conf/cni0/forwarding', '0'), 'error', /cni0 does not forward/],
  ['unreadable', { settings: new Map() }, 'unseen', /not readable/],
])

const UNFILTERED = sysctl('net/bridge/bridge-nf-call-iptables', '0')
const IN_CLUSTER = { ...UNFILTERED, ruleset: savedRules('ipv4', ':KUBE-SERVICES -', '-A FORWARD -j KUBE-SERVICES') }
const POD_BRIDGE = bridge('cni0', '10.244.1.1/24')

test.each([
  ['a CNI config without Services', UNFILTERED, { severity: 'note', remedy: null }],
  ['neither the module nor Services', { settings: new Map() }, { severity: 'note', remedy: null }],
  ['Services', IN_CLUSTER, { severity: 'warning', remedy: remedyMatching(/`sysctl .*all bridges/) }],
  [
    'Services beside guests',
    { ...IN_CLUSTER, links: [POD_BRIDGE, bridge('vmbr0', '192.0.2.1/24')] },
    { severity: 'warning', remedy: remedyWithCommands('ip link set cni0 type bridge nf_call_iptables 1') },
  ],
  [
    'the option of the bridge',
    {
      ...IN_CLUSTER,
      links: [{ ...POD_BRIDGE, linkinfo: { info_kind: 'bridge', info_data: { nf_call_iptables: 1 } } }],
    },
    { severity: 'ok' },
  ],
])('br-netfilter with %s', (_, facts, finding) => {
  expect(findingsOf('br-netfilter', healthy(facts))).toMatchObject([finding])
})
