// What doctor finds between subnet.env and the pods: bridges, CNI, a container engine, and rules of other programs that
// masquerade packets from pod to pod.
import { expect, test } from 'vitest'
import {
  bridge,
  expectFinding,
  findingsOf,
  healthy,
  links,
  readable,
  testCheck,
  UNREADABLE,
  withNode,
} from '../../../support/commands/doctor-facts.ts'

const BRIDGE = { file: '05-other.conf', types: ['bridge'] }
const FLANNEL = { file: '10-flannel.conflist', types: ['flannel'] }

testCheck('bridge-address', [
  [
    'of a previous subnet',
    links(bridge('cni0', '10.244.8.1/24')),
    'error',
    'cni0 has 10.244.8.1/24, but the subnet of this node is 10.244.1.0/24',
  ],
])

testCheck('subnet-twice', [
  ['two bridges', links(bridge('docker0', '10.244.1.1/24')), 'error', /two interfaces cover .* cni0 .* docker0/],
])

testCheck('cni-order', [
  ['another first', { cniConfigs: [BRIDGE, FLANNEL] }, 'error', '05-other.conf (bridge), then 10-flannel'],
  ['none of ours', { cniConfigs: [{ file: 'x.conf', types: ['ptp'] }] }, 'note', /no CNI config uses/],
  ['empty', { cniConfigs: [] }, 'note', /no config/],
])

testCheck('engine-options', [
  [
    'old',
    { engineOptions: { path: '/run/o', text: 'DOCKER_OPTS="--bip=10.244.8.1/24"' } },
    'error',
    '--bip=10.244.8.1/24, but the subnet of this node is 10.244.1.0',
  ],
  ['an engine started before', links(bridge('docker0', '172.17.0.1/16')), 'warning', 'docker0 has 172.17.0.1/16'],
])

const ID = 'pods-masqueraded'
const rules = (...lines: string[]) => readable(lines.map((line) => `-A POSTROUTING ${line}`))
const host = (...lines: string[]) => healthy({ natRules: rules(...lines) })

test.each([
  ['that of a container engine on our subnet', '-s 10.244.1.0/24 ! -o cni0 -j MASQUERADE'],
  ['one for all pods', '-s 10.244.0.0/16 -j MASQUERADE'],
  ['one for all packets', '-j MASQUERADE'],
  ['one for all that is not the bridge', '! -o docker0 -j MASQUERADE'],
  ['one for what enters the tunnel', '-o flannel.1 -j SNAT --to-source 192.0.2.1'],
  ['one that spares this host’s pods alone', '-s 10.244.1.0/24 ! -d 10.244.1.0/24 -j MASQUERADE'],
  ['one with a comment', '-s 10.244.1.0/24 -m comment --comment "my own" -j MASQUERADE'],
])('%s is reported, with what removes it', (_, rule) => {
  expectFinding(ID, host(rule), 'warning', /which receive the host's address: /)
  const [found] = findingsOf(ID, host(rule))
  expect(found?.message).toContain(rule)
  expect(found?.remedy).toContain(`iptables -t nat -D POSTROUTING ${rule}`)
})

test.each([
  ['for other containers', '-s 172.17.0.0/16 ! -o docker0 -j MASQUERADE'],
  ['that spares pods', '-s 10.244.1.0/24 ! -d 10.244.0.0/16 -j MASQUERADE'],
  ['for what leaves the cluster', '-s 10.244.0.0/16 -o eth0 -j MASQUERADE'],
  ['for every device but the tunnel', '! -o flannel.1 -j MASQUERADE'],
  ['for destinations on this host', '-d 10.244.1.0/24 -j MASQUERADE'],
  ['for other destinations', '-d 198.51.100.0/24 -j MASQUERADE'],
  ['by a mark, which may never be set', '-m mark --mark 0x4000/0x4000 -j MASQUERADE'],
  ['that the daemon made', '-s 10.244.0.0/16 ! -d 224.0.0.0/4 -m comment --comment "flanneld masq" -j MASQUERADE'],
  ['that translates nothing', '-s 10.244.0.0/16 -j ACCEPT'],
  ['that leads to rules of other programs', '-j KUBE-POSTROUTING'],
])('a rule %s is not reported', (_, rule) => {
  expectFinding(ID, host(rule), 'ok', /no rule of another program/)
})

const HOST_GW = withNode({ device: '', vni: 0, port: 0 })

testCheck(ID, [
  ['without a tunnel', { ...HOST_GW, natRules: rules('-o eth0 -j MASQUERADE') }, 'warning', /-o eth0 -j MASQUERADE/],
  ['unreadable', { natRules: UNREADABLE }, 'unseen', /nat: not permitted/],
])
