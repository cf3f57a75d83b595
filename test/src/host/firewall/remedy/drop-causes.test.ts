// The obstacles in a firewall: whose rule each is, and the exact remedy.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../../dataplane/index.ts'
import { findDropCauses } from '../../../../../src/host/firewall/remedy/drop-causes.ts'
import { dropsOnlyUnusual } from '../../../../../src/host/firewall/remedy/selective-rules.ts'
import { reachableRules } from '../../../../../src/host/firewall/verdict/reachable-rules.ts'
import { podFlows, tunnelFlows } from '../../../../../src/host/flows.ts'
import { commandsOfSteps, remedyMatching, remedyWithCommands } from '../../../../support/commands/remedy-steps.ts'
import { savedRules } from '../../../../support/firewall/described-host.ts'

const NETWORK = '-s 10.244.0.0/16 -d 10.244.0.0/16'

function pods(bridge = 'cni0') {
  const local = { network: parsePrefix('10.244.0.0/16')!, subnet: parsePrefix('10.244.1.0/24')!, bridge }
  return podFlows({ ...local, family: 'ipv4' }, { device: 'flannel.1', gateway: null })
}

function tunnel(...peers: string[]) {
  const ends = {
    family: 'ipv4',
    local: '192.0.2.1',
    sender: { encapsulation: 'vxlan', port: 8472, isUserspace: false },
    underlayInterface: 'eth0',
  } as const
  return peers.flatMap((peer) => tunnelFlows({ ...ends, peer }))
}

const rules = (...lines: string[]) => savedRules('ipv4', ...lines)
/** Returns a chain with one rule, and the jump to it. */
const called = (hook: string, chain: string, rule: string) => [
  `:${chain} -`,
  `-A ${hook} -j ${chain}`,
  `-A ${chain} ${rule}`,
]

test('the port is opened in the base chain, for the peers on the underlay, after earlier rules', () => {
  const ruleset = rules('-A INPUT -s 203.0.113.0/24 -j DROP', ...called('INPUT', 'shared', '-j REJECT'))
  expect(findDropCauses(tunnel('192.0.2.2', '192.0.2.3'), ruleset)).toMatchObject([
    { opening: remedyWithCommands('iptables -I INPUT 2 -i eth0 -s 192.0.2.2,192.0.2.3 -p udp --dport 8472 -j ACCEPT') },
  ])
})

test.each(['bridge-prerouting', 'bridge-input'])('a rule in %s gets advice, and no command', (hook) => {
  const ruleset = rules('-A FORWARD -j DROP')
  const chains = ruleset.chains.map((chain) => ({ ...chain, hook }))
  expect(findDropCauses(pods(), { ...ruleset, chains, bridges: ['cni0'] })).toMatchObject([
    { kind: 'fault', opening: null, remedy: remedyMatching('Change that rule') },
  ])
})

test('IP in IP is opened by its protocol number; ufw has no command for that', () => {
  const ends = {
    family: 'ipv4',
    local: '192.0.2.1',
    sender: { encapsulation: 'ipip', port: 0, isUserspace: false },
    underlayInterface: 'eth0',
  } as const
  const flows = tunnelFlows({ ...ends, peer: '192.0.2.2' })
  expect(findDropCauses(flows, rules(':INPUT DROP'))).toMatchObject([
    { opening: remedyWithCommands('iptables -A INPUT -i eth0 -s 192.0.2.2 -p 4 -j ACCEPT') },
  ])
  expect(
    findDropCauses(flows, rules(...readFileSync('test/golden/firewall/ufw.v4', 'utf8').split('\n'))),
  ).toMatchObject([{ opening: null, remedy: remedyMatching(/IP protocol 4 .* settings of ufw/) }])
})

test('many peers are covered by a few prefixes', () => {
  const peers = Array.from({ length: 200 }, (_, index) => `198.51.100.${index}`)
  const [obstacle] = findDropCauses(tunnel(...peers, '203.0.113.9'), rules(':INPUT DROP'))
  expect(commandsOfSteps(obstacle!.opening)[0]).toMatch(/ -s (198\.51\.100\.\d+\/28,){13}203\.0\.113\.0\/28 -p /)
})

test('scattered peers are listed, because a few prefixes would cover much of the internet', () => {
  const peers = Array.from({ length: 20 }, (_, index) => `${index + 20}.0.0.1`)
  expect(commandsOfSteps(findDropCauses(tunnel(...peers), rules(':INPUT DROP'))[0]!.opening)[0]).toContain(
    ` -s ${peers.join()} `,
  )
})

test.each([
  ['vxlan', '192.168.1.0/24', '192.168.1.7', '-s 192.168.1.0/24 '],
  ['vxlan', '192.168.1.0/24', undefined, '-s 192.168.1.0/24 '],
  ['vxlan', '192.168.1.0/24', '192.168.2.7', '-s 192.168.2.7 '],
  ['vxlan', 'fd00:1::/64', 'fd00:1::7', '-s fd00:1::/64 '],
  ['vxlan', '20.0.0.0/20', '20.0.0.7', '-s 20.0.0.7 '],
  ['vxlan', '10.0.0.0/7', '10.0.0.7', '-s 10.0.0.7 '],
  ['vxlan', '20.0.0.0/20', undefined, null],
  ['vxlan', undefined, undefined, null],
  ['wireguard', '192.168.1.0/24', '192.168.1.7', '-s 192.168.1.0/24 '],
  ['wireguard', '20.0.0.0/20', '30.0.0.7', ''],
] as const)('%s on the link %s with the peer %s is opened with %j', (encapsulation, underlayNetwork, peer, source) => {
  const family = peer?.includes(':') ? 'ipv6' : 'ipv4'
  const local = underlayNetwork?.split('/')[0] ?? '20.0.0.1'
  const flows = tunnelFlows({
    family,
    local,
    peer,
    sender: { encapsulation, port: 7, isUserspace: false },
    underlayInterface: 'eth0',
    underlayNetwork,
  })
  const { opening, remedy } = findDropCauses(flows, savedRules(family, ':INPUT DROP'))[0]!
  if (source !== null)
    expect(commandsOfSteps(opening)[0]).toContain(`-A INPUT -i eth0 ${source}-p udp --dport 7 -j ACCEPT`)
  else expect({ opening, remedy }).toEqual({ opening: null, remedy: remedyMatching('only to peers') })
})

test('a rule before routing keeps its destination, because forwarded packets pass it too', () => {
  expect(
    commandsOfSteps(findDropCauses(tunnel('192.0.2.2'), rules('*raw', ':PREROUTING DROP'))[0]!.opening)[0],
  ).toContain(' -d 192.0.2.1 ')
})

test('both drops of Docker 28 are found in one run, whichever address the container has', () => {
  const ruleset = rules(
    ...called('FORWARD', 'DOCKER-USER', '-j RETURN'),
    ...called('FORWARD', 'DOCKER', '! -i docker0 -o docker0 -j DROP'),
    ...['*raw', ':PREROUTING ACCEPT', '-A PREROUTING -d 10.244.1.77/32 ! -i docker0 -j DROP'],
  )
  expect(findDropCauses(pods('docker0'), ruleset)).toMatchObject([
    {
      kind: 'fault',
      cause: expect.stringMatching(/a rule of Docker; .*DOCKER-USER/),
      opening: remedyWithCommands(`iptables -I DOCKER-USER -i flannel.1 -o docker0 ${NETWORK} -j ACCEPT`),
    },
    {
      kind: 'fault',
      cause: expect.stringMatching(/a rule of Docker; .*trusted_host_interfaces=flannel\.1$/),
      opening: remedyWithCommands(`iptables -t raw -I PREROUTING -i flannel.1 ${NETWORK} -j ACCEPT`),
    },
  ])
})

test('ufw gets its own commands, bound to devices and addresses', () => {
  const ruleset = rules(...readFileSync('test/golden/firewall/ufw.v4', 'utf8').split('\n'))
  const between = 'from 10.244.0.0/16 to 10.244.0.0/16'
  expect(
    findDropCauses([...tunnel('192.0.2.2'), ...pods()], ruleset).flatMap(({ opening }) => commandsOfSteps(opening)),
  ).toEqual([
    'ufw allow in on eth0 from 192.0.2.2 to any port 8472 proto udp',
    `ufw route allow in on cni0 out on flannel.1 ${between}`,
    `ufw route allow in on flannel.1 out on cni0 ${between}`,
  ])
})

test.each([
  ['KUBE-POD-FW-4BDG', '-j REJECT', 'kube-router (k3s), which enforces a network policy'],
  ['KUBE-NWPLCY-4BDG', '-m set --match-set KUBE-SRC-X src -j DROP', 'kube-router'],
  ['cali-tw-cali0123', '-j DROP', 'Calico, which enforces'],
  ['CILIUM_FORWARD', '-j DROP', 'Cilium'],
  ['KUBE-SERVICES', '-d 10.244.1.2/32 -p tcp -j REJECT', 'kube-proxy, which implements Services'],
  ['f2b-sshd', '-s 10.244.1.2/32 -j REJECT', 'fail2ban, which bans'],
  ['own', '-s 10.244.1.2/32 -j DROP', 'only to certain pods or ports'],
  ['own', '-p tcp -m tcp --dport 7777 -j DROP', 'only to certain pods or ports'],
  ['own', '-m ttl --ttl-lt 2 -j DROP', 'unusual packets'],
  ['own', '-m length --length 0:20 -j DROP', 'unusual packets'],
  ['own', '-p tcp -m connlimit --connlimit-above 100 -j REJECT', 'floods'],
])('%s %s is no fault of the node, gets no accept, and hides no later fault', (chain, rule, meaning) => {
  const lines = called('FORWARD', chain, rule)
  const intended = { kind: 'intended', cause: expect.stringContaining(meaning), opening: null }
  expect(findDropCauses(pods(), rules(...lines))).toMatchObject([intended])
  expect(findDropCauses(pods(), rules(...lines, '-A FORWARD -j REJECT'))).toMatchObject([
    { kind: 'fault', opening: remedyMatching(/`iptables -I FORWARD 2 -i /) },
    intended,
  ])
})

test.each([
  ['a ban of a peer', tunnel('192.0.2.2'), called('INPUT', 'f2b-all', '-s 192.0.2.2/32 -j DROP'), 'fail2ban-client'],
  ['a virtual network', pods(), called('FORWARD', 'LIBVIRT_FWI', '-o cni0 -j REJECT'), 'forward mode'],
  ['an edited before.rules', pods(), called('FORWARD', 'ufw-before-forward', '-j DROP'), 'settings of ufw'],
  ['a device whose name is a wildcard', pods('br+'), [':FORWARD DROP'], 'Change that rule'],
])('%s is a fault without an accept', (_, flows, lines, remedy) => {
  expect(findDropCauses(flows, rules(...lines))).toMatchObject([
    { kind: 'fault', opening: null, remedy: remedyMatching(remedy) },
  ])
})

test('a rule for all pods of a peer, or for packets of ordinary size, is not passed over', () => {
  expect(findDropCauses(pods(), rules('-A FORWARD -d 10.244.0.0/24 -j DROP'))).toMatchObject([{ kind: 'fault' }])
  expect(findDropCauses(pods(), rules('-A FORWARD -m length --length 0:200 -j DROP'))).toMatchObject([
    { kind: 'doubt' },
  ])
})

test('a drop of fragments by iptables-nft hits only unusual packets', () => {
  const rule = (text: string) => reachableRules(rules(`-A FORWARD ${text}`))[0]!.name
  const texts = ['-f -j DROP', '-i cni0 -f -j DROP', '! -f -j DROP', '-i br-f -j DROP']
  expect(texts.map((text) => dropsOnlyUnusual(rule(text), rule(text)))).toEqual([true, true, false, false])
})

test('the name of a device stays one word', () => {
  expect(commandsOfSteps(findDropCauses(pods('a;b'), rules(':FORWARD DROP'))[0]!.opening)[0]).toContain(
    "-i 'a;b' -o flannel.1",
  )
})

test('after an upgrade to Docker 28, our network is created again instead of getting rules', () => {
  const ruleset = rules(
    ...called('FORWARD', 'DOCKER-USER', '-j RETURN'),
    ...called('FORWARD', 'DOCKER', '! -i docker-flannel -o docker-flannel -j DROP'),
    ...['*raw', ':PREROUTING ACCEPT', '-A PREROUTING -d 10.244.1.130/32 ! -i docker-flannel -j DROP'],
  )
  const recreation = { kind: 'fault', opening: remedyWithCommands('flannelette docker-network') }
  expect(findDropCauses(pods('docker-flannel'), ruleset)).toMatchObject([recreation, recreation])
})

test('the isolation that Podman 6 has by default stops only packets to another network of Podman', () => {
  const ruleset = rules(
    ...called('FORWARD', 'NETAVARK_ISOLATION_1', '-i podman1 ! -o podman1 -j NETAVARK_ISOLATION_3'),
    ':NETAVARK_ISOLATION_3 -',
    ...['podman1', 'podman2'].map((bridge) => `-A NETAVARK_ISOLATION_3 -o ${bridge} -j DROP`),
  )
  expect(findDropCauses(pods('podman1'), ruleset)).toEqual([])
  const [flow] = pods('podman1')
  expect(findDropCauses([{ ...flow!, packet: { ...flow!.packet, outputDevice: 'podman2' } }], ruleset)).toMatchObject([
    { opening: null, remedy: remedyMatching('--opt isolate=false') },
  ])
})
