// What doctor finds about forwarding and filters, each on a host where one thing is wrong.
import { sysctl, testCheck } from '../../../../support/commands/doctor-facts.ts'

testCheck('ip-forward', [
  ['off', sysctl('net/ipv4/ip_forward', '0'), 'error', /ip_forward is 0/],
  ['off on the bridge', sysctl('net/ipv4/conf/cni0/forwarding', '0'), 'error', /cni0 does not forward/],
  ['unreadable', { settings: new Map() }, 'unseen', /not readable/],
])

testCheck('br-netfilter', [
  ['off, with CNI', sysctl('net/bridge/bridge-nf-call-iptables', '0'), 'warning', /is 0/],
  ['no module, no CNI', { settings: new Map(), cniConfigs: null }, 'note', /not loaded/],
])
