// Each role of a host has its flows checked, and the rules that doctor prints open those flows and no others.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import type { Facts } from '../../../../src/tools/doctor/facts.ts'
import { neededFlows } from '../../../../src/tools/doctor/needed-flows.ts'
import {
  bridge,
  findingsOf,
  healthy,
  iptables,
  links,
  peer,
  status,
  withoutLink,
  withStatus,
} from '../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'

const PODS = '10.244.0.0/16'
const STORE = { storePorts: [2479, 2480] } as const
const urlsOf = (...numbers: number[]) => ({ storeUrls: numbers.map((number) => `https://192.0.2.${number}:2479`) })
const outcomeOf = (check: string, facts: Facts) =>
  findingsOf(check, facts).map((finding) => [finding.severity, ...commandsOfSteps(finding)])

function names(server = '10.244.1.0'): Partial<Facts> {
  const questions = [{ server, clients: [], result: [] }]
  const host = { address: '10.244.1.0', hasUnit: true }
  const service = { ...host, questions, missing: [], refused: [], peers: [] }
  return { names: { copies: [], isEnabled: true, service } }
}

/** A policy that drops, behind the usual rule for replies. */
const closed = (chain: string, ...rules: string[]) =>
  iptables(`:${chain} DROP`, `-A ${chain} -m conntrack --ctstate ESTABLISHED -j ACCEPT`, ...rules)

const queries = (device: string) =>
  ['udp', 'tcp'].map(
    (protocol) => `iptables -A INPUT -i ${device} -s ${PODS} -d 10.244.1.0 -p ${protocol} --dport 53 -j ACCEPT`,
  )

test('a name server gets the queries of containers and peers, before any container has asked', () => {
  const facts = healthy({
    ...closed('INPUT'),
    ...names(),
    ...links(bridge('docker-flannel', '10.244.1.129/25')),
  })
  expect(outcomeOf('pods-dns', facts)).toEqual([['error', ...queries('docker-flannel'), ...queries('flannel.1')]])
})

test('a container with both families may send its query over IPv6', () => {
  const { node, lease } = status()
  const docker = bridge('docker-flannel', '10.244.1.129/25')
  const ipv6 = { family: 'inet6', local: 'fd00:1::81', prefixlen: 121, scope: 'global' } as const
  const facts = withStatus(
    {
      node: { ...node!, ipv6Network: 'fd00::/16', ipv6Device: { ...node!, underlayAddress: '2001:db8::1' } },
      lease: { ...lease!, ipv6Subnet: 'fd00:1::/120' },
    },
    links({ ...docker, addr_info: [...docker.addr_info!, ipv6] }),
  )
  const { localQueries } = neededFlows({ ...facts, nameServer: '10.244.1.0' })
  expect(new Set(localQueries.map(({ packet }) => packet.destination))).toEqual(new Set(['10.244.1.0', 'fd00:1::']))
})

test('a peer with a direct route asks on the underlay', () => {
  const direct = peer(2, { ways: [{ subnet: '10.244.2.0/24', way: 'route', why: '' }] })
  const facts = withStatus({ peers: [direct, peer(3)] }, { ...closed('INPUT'), ...names() })
  expect(outcomeOf('pods-dns', facts)).toEqual([['error', ...queries('eth0'), ...queries('flannel.1')]])
})

test.each([
  ['the rule of the manual', [':INPUT DROP', `-A INPUT -s ${PODS} -d ${PODS} -j ACCEPT`], 'ok'],
  ['UDP alone', [':INPUT DROP', '-A INPUT -p udp -m udp --dport 53 -j ACCEPT'], 'error'],
  ['a rule against the port', ['-A INPUT -p udp -m udp --dport 53 -j DROP'], 'error'],
  ['a rule against sent queries', ['-A OUTPUT -p tcp -m tcp --dport 53 -j DROP'], 'error'],
  ['a rule against one client', ['-A INPUT -s 10.244.2.0/32 -j DROP'], 'note'],
])('queries of peers under %s', (_, rules, severity) => {
  expect(findingsOf('pods-dns', healthy({ ...iptables(...rules), ...names() }))).toMatchObject([{ severity }])
})

test("a host whose containers use another node's name server needs no open port", () => {
  expect(findingsOf('pods-dns', healthy({ ...iptables(':INPUT DROP'), ...names('10.244.2.0') }))).toEqual([])
})

function wireguardHost(hub: string, more: Partial<DaemonStatus>, facts: Partial<Facts>): Facts {
  const node = { ...status().node!, device: 'flannel-wg', vni: 0, port: 51820 }
  const settings = { publicKey: 'key1', mode: 'separate', keepaliveSeconds: 0, hasPresharedKey: false } as const
  const wireguard = { ...settings, hub, program: null, devices: [{ device: node.device, port: node.port, pid: null }] }
  const own = { dataplane: 'wireguard', node, wireguard, setupRole: 'first' } as const
  return withStatus({ ...own, ...more }, { ...withoutLink('cni0'), ...facts })
}

test.each([
  ['two peers', [peer(2), peer(3)]],
  ['no peer yet', []],
])('a hub with %s and no pod forwards from tunnel to tunnel', (_, peers) => {
  expect(outcomeOf('forward-policy', wireguardHost('192.0.2.1', { peers }, iptables(':FORWARD DROP')))).toEqual([
    ['error', `iptables -A FORWARD -i flannel-wg -o flannel-wg -s ${PODS} -d ${PODS} -j ACCEPT`],
  ])
})

test('a node that is not the hub forwards nothing between peers', () => {
  expect(outcomeOf('forward-policy', wireguardHost('192.0.2.2', {}, iptables(':FORWARD DROP')))).toEqual([['note']])
})

const FROM_ANYWHERE = {
  'firewall-port': 'iptables -A INPUT -i eth0 -p udp --dport 51820 -j ACCEPT',
  'store-ports': 'iptables -A INPUT -i eth0 -p tcp --dport 2479 -j ACCEPT',
}
const ONLY_LINK = iptables(':INPUT DROP', '-A INPUT -s 192.0.2.0/24 -j ACCEPT')

test.each(Object.entries(FROM_ANYWHERE))('%s of a hub admits hosts of any address', (check, rule) => {
  const outcome = (more: Partial<DaemonStatus>, rules: Partial<Facts>) =>
    outcomeOf(check, wireguardHost('192.0.2.1', more, { ...rules, ...STORE }))
  expect(outcome({}, iptables(':INPUT DROP'))).toEqual([['error', rule]])
  expect(outcome({ peers: [] }, ONLY_LINK)).toEqual([['error', rule]])
  // Its present peers pass, so the rules may be intended.
  expect(outcome({}, ONLY_LINK)).toEqual([['note', rule]])
})

test('behind 1:1 NAT the store is opened beyond the link, but a tunnel without authentication is not', () => {
  const lease = { ...status().lease!, publicIp: '198.51.100.1' }
  const facts = withStatus({ lease, peers: [] }, { ...iptables(':INPUT DROP'), ...STORE })
  expect(outcomeOf('store-ports', facts)).toEqual([['error', FROM_ANYWHERE['store-ports']]])
  expect(outcomeOf('firewall-port', facts)).toEqual([['error', 'flannelette doctor']])
})

test.each([
  [[1], 'note'],
  [[1, 2], 'error'],
])('on the first host of the members %j, their closed port is reported as %s', (members, severity) => {
  const rules = closed('INPUT', '-A INPUT -p tcp -m tcp --dport 2479 -j ACCEPT')
  expect(
    outcomeOf('store-ports', withStatus({ setupRole: 'first' }, { ...rules, ...STORE, ...urlsOf(...members) })),
  ).toEqual([[severity, 'iptables -A INPUT -i eth0 -s 192.0.2.0/24 -p tcp --dport 2480 -j ACCEPT']])
})

test.each([
  ['a client', {}, [2479]],
  ['a member', STORE, [2479, 2480]],
])('%s must be allowed to connect to the store', (_, role, ports) => {
  const rules = ports.map((port) => `iptables -A OUTPUT -o eth0 -d 192.0.2.0/24 -p tcp --dport ${port} -j ACCEPT`)
  expect(outcomeOf('store-ports', healthy({ ...closed('OUTPUT'), ...role, ...urlsOf(2) }))).toEqual([
    ['error', ...rules],
  ])
})

test.each([
  ['store-ports', 'of the store to this host', 'INPUT', '--sport 2479', urlsOf(2), '-i eth0 -s 192.0.2.0/24'],
  ['store-ports', 'of this member', 'OUTPUT', '--sport 2479', STORE, '-o eth0 -d 192.0.2.0/24'],
  ['pods-dns', 'of this name server', 'OUTPUT', '--sport 53', names(), `-o flannel.1 -s 10.244.1.0 -d ${PODS}`],
])('%s finds a rule that drops only the replies %s', (check, _, chain, match, role, ends) => {
  const facts = healthy({ ...iptables(`-A ${chain} -p tcp -m tcp ${match} -j DROP`), ...role })
  expect(outcomeOf(check, facts)).toEqual([
    ['error', `iptables -I ${chain} ${ends} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`],
  ])
})
