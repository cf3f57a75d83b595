// What doctor says about the firewall and the routes that packets of the tunnel and of pods meet.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import type { Flow } from '../../../../../src/host/flows.ts'
import type { PolicyRule } from '../../../../../src/host/routes/policy-rules.ts'
import type { RouteDecision } from '../../../../../src/host/routes/route-lookup.ts'
import { diagnoseHost } from '../../../../../src/tools/doctor/diagnosis.ts'
import { checkedPaths, flowsAlong } from '../../../../../src/tools/doctor/node-flows.ts'
import { into } from '../../../../support/commands/described-network.ts'
import {
  address,
  bridge,
  briefSurvey,
  findingsOf,
  healthy,
  iptables,
  link,
  neverRun,
  peerRow,
  readable,
  SUBNET_FILE,
  testCheck,
  UNREADABLE,
  withNode,
  withPeers,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'
import { commandsOfSteps, remedyMatching, remedyWithCommands } from '../../../../support/commands/remedy-steps.ts'
import { routed, savedRules } from '../../../../support/firewall/described-host.ts'

const OPEN = '-A INPUT -p udp -m udp --dport 8472 -j ACCEPT'
const REJECT = '-A INPUT -j REJECT'
const PARTLY_READ = { ...savedRules('ipv4'), unread: [{ family: 'ipv4', why: 'nft is missing' }] } as const

testCheck('firewall-port', [
  ['a policy', iptables(':INPUT DROP'), 'error', 'dropped by iptables filter INPUT (policy drop)'],
  ['opened before the last rule', iptables(OPEN, REJECT), 'ok', 'accepts UDP 8472'],
  [
    'opened too late',
    iptables(REJECT, OPEN),
    'error',
    'UDP from 192.0.2.2 to 192.0.2.1 port 8472 is dropped by iptables filter INPUT rule 1 (-j REJECT); the same for 1 other peer',
  ],
  ['closed to one peer', iptables('-A OUTPUT -d 192.0.2.3/32 -j DROP'), 'error', /to 192.0.2.3 .*DROP\)$/],
  [
    'a set',
    iptables('-A INPUT -m set --match-set nodes src -j ACCEPT', REJECT),
    'warning',
    /not known .*--match-set nodes/,
  ],
  ['an owner', iptables('-A OUTPUT -m owner --uid-owner 0 -j DROP'), 'warning', /not known .*--uid-owner/],
  ['a queue', iptables('-A INPUT -j NFQUEUE --queue-num 1'), 'warning', /not known .*NFQUEUE/],
  [
    'the undecided rule that matters',
    iptables('-A INPUT -m limit --limit 1/sec -j LOG', '-A INPUT -m time --weekdays Mon -j DROP'),
    'warning',
    /not known .*rule 2 /,
  ],
  [
    'another destination',
    iptables('*nat', ':PREROUTING ACCEPT', '-A PREROUTING -p udp -j REDIRECT --to-ports 53'),
    'error',
    'is redirected by',
  ],
  ['without peers', { ...withPeers(), ...iptables(REJECT) }, 'error', /^UDP to 192.0.2.1 port 8472 is dropped/],
  ['before the first start', neverRun(iptables('-A INPUT -i lo -j ACCEPT', REJECT)), 'warning', 'is dropped'],
  ['read in part', { hostFlows: readable({ ruleset: PARTLY_READ, flows: [] }) }, 'unseen', 'nft is missing'],
  ['unreadable', { hostFlows: UNREADABLE }, 'unseen', 'not permitted'],
])

const forwarding = (match: string) => iptables(':FORWARD DROP', `-A FORWARD ${match} -j ACCEPT`)

testCheck('forward-policy', [
  ['the network', forwarding('-s 10.244.0.0/16'), 'ok', 'forwards'],
  ['one direction only', forwarding('-i cni0'), 'error', /^TCP from 10.244.2.2 to 10.244.1.2 /],
  ['one pod', iptables('-A FORWARD -d 10.244.1.2/32 -j DROP'), 'note', 'only to certain pods'],
  ['TCP only', forwarding('-p tcp'), 'error', /^UDP /],
  ['no replies to UDP', iptables('-A FORWARD -p udp -m conntrack ! --ctstate NEW -j DROP'), 'error', /^UDP reply /],
  ['no replies', forwarding('-m conntrack --ctstate NEW'), 'error', /^TCP reply /],
  ['before the first start', neverRun(iptables('-A FORWARD -j DROP')), 'warning', '-j DROP'],
])

const nat = (...rules: string[]) =>
  iptables('*nat', ':POSTROUTING ACCEPT', ...rules.map((rule) => `-A POSTROUTING ${rule}`))

test.each([
  ['-s 10.244.1.0/24 ! -o cni0 -j MASQUERADE', 'flannel.1'],
  ['-o flannel.1 -j SNAT --to-source 192.0.2.1', 'flannel.1'],
  ['-o cni0 -p udp -j MASQUERADE', 'cni0'],
])('the rule %s masquerades pods, and gets an exception for them alone', (rule, device) => {
  const remedy = remedyWithCommands(
    `iptables -t nat -I POSTROUTING -o ${device} -s 10.244.0.0/16 -d 10.244.0.0/16 -j ACCEPT`,
  )
  expect(findingsOf('pods-masqueraded', healthy(nat(rule)))).toMatchObject([{ severity: 'warning', remedy }])
})

test.each([
  ['Docker', ['-A POSTROUTING -s 10.244.1.0/24 ! -o docker0 -j MASQUERADE'], /^Start Docker with --ip-masq=false/],
  [
    'Podman',
    [':NETAVARK-1D87 -', '-A POSTROUTING -s 10.244.1.0/25 -j NETAVARK-1D87', '-A NETAVARK-1D87 -j MASQUERADE'],
    /flannelette podman-network/,
  ],
  ['a CNI plugin', [':CNI-4f2a -', '-A POSTROUTING -j CNI-4f2a', '-A CNI-4f2a -j MASQUERADE'], /"ipMasq": false/],
])('the masquerading of %s is ended by its own setting', (owner, lines, remedy) => {
  expect(findingsOf('pods-masqueraded', healthy(iptables('*nat', ':POSTROUTING ACCEPT', ...lines)))).toMatchObject([
    { message: expect.stringContaining(`a rule of ${owner}`), remedy: remedyMatching(remedy) },
  ])
})

test.each([
  [['podman1 10.244.1.129/25'], ['podman1 10.244.1.130']],
  [
    ['cni0 10.244.1.1/24', 'podman1 10.244.1.1/25'],
    ['cni0 10.244.1.254', 'podman1 10.244.1.2'],
  ],
])('with the bridges %j the judged pods are on their bridges', (bridges, pods) => {
  const { view } = healthy()
  const links = bridges.map((one) => bridge(one.split(' ')[0]!, one.split(' ')[1]!))
  const sent = flowsAlong(checkedPaths(view), { view, links, configuredBridges: [] })
    .map(({ packet }) => packet)
    .filter(({ direction, outputDevice }) => direction === 'forward' && outputDevice === 'flannel.1')
  expect([...new Set(sent.map(({ inputDevice, source }) => `${inputDevice} ${source}`))]).toEqual(pods)
})

test('without peers the port is opened to the link of the underlay only', () => {
  expect(findingsOf('firewall-port', healthy({ ...withPeers(), ...iptables(REJECT) }))).toMatchObject([
    { remedy: remedyWithCommands('iptables -I INPUT -i eth0 -s 192.0.2.0/24 -p udp --dport 8472 -j ACCEPT') },
  ])
})

test.each([
  ['192.0.2.0/24', 'ok'],
  ['192.0.2.0/25', 'warning'],
])('without peers, a port that is open to %s is reported as %s', (network, severity) => {
  const rules = iptables(OPEN.replace('INPUT', `INPUT -s ${network}`), REJECT)
  expect(findingsOf('firewall-port', healthy({ ...withPeers(), ...rules }))).toMatchObject([{ severity }])
})

testCheck('pods-masqueraded', [
  ['for other containers', nat('-s 172.17.0.0/16 ! -o docker0 -j MASQUERADE'), 'ok', 'no rule'],
  ['behind an exception', nat('-d 10.244.0.0/16 -j RETURN', '-j MASQUERADE'), 'ok', 'no rule'],
  ['for the underlay', nat('-o eth0 -j MASQUERADE'), 'ok', 'no rule'],
  [
    'for the underlay, without a tunnel',
    { ...withNode({ device: '', vni: 0, port: 0 }), ...nat('-o eth0 -j MASQUERADE') },
    'warning',
    '-o eth0',
  ],
  ['for a set', nat('-m set --match-set x src -j MASQUERADE'), 'warning', 'not known'],
])

const IP_MASQ = { subnetFile: readable(SUBNET_FILE.replace('false', 'true')) }

testCheck('pods-outside', [
  ['masqueraded', { ...IP_MASQ, ...nat('-j MASQUERADE') }, 'ok', 'masqueraded'],
  [
    'exempted',
    { ...IP_MASQ, ...nat('-o eth0 -j ACCEPT', '-j MASQUERADE') },
    'warning',
    /not masqueraded .*-o eth0 -j ACCEPT/,
  ],
  ['an empty NAT table', { ...IP_MASQ, ...nat() }, 'warning', 'masquerade rule of --ip-masq is missing'],
  ["only Docker's rule", { ...IP_MASQ, ...nat('-s 172.17.0.0/16 -j MASQUERADE') }, 'warning', 'is missing'],
  ['dropped', { ...IP_MASQ, ...iptables('-A FORWARD -o eth0 -j DROP') }, 'warning', 'is dropped'],
  [
    'UDP dropped',
    { ...IP_MASQ, ...iptables('-A FORWARD -p udp -j DROP') },
    'warning',
    /port 53 is dropped.* an internet address/,
  ],
])

const DOCKER_USER = [':DOCKER-USER -', '-A FORWARD -j DOCKER-USER']
const masqueraded = (...lines: string[]) => ({
  ...IP_MASQ,
  ...iptables(...lines, '*nat', ':POSTROUTING ACCEPT', '-A POSTROUTING -j MASQUERADE'),
})
const inRaw = (rule: string) => masqueraded('*raw', ':PREROUTING ACCEPT', `-A PREROUTING -i eth0 ${rule} -j DROP`)
const FROM_OUTSIDE = '-A DOCKER-USER -i eth0 -j DROP'

testCheck('pods-outside', [
  [
    'DOCKER-USER drops the replies',
    masqueraded(...DOCKER_USER, FROM_OUTSIDE),
    'warning',
    /reply from .* DOCKER-USER rule 1/,
  ],
  [
    'DOCKER-USER spares the replies',
    masqueraded(...DOCKER_USER, '-A DOCKER-USER -m conntrack --ctstate ESTABLISHED -j RETURN', FROM_OUTSIDE),
    'ok',
    'masqueraded',
  ],
  ['a rule before NAT drops packets for pod addresses', inRaw('-d 10.0.0.0/8'), 'ok', 'masqueraded'],
  ['a rule drops reserved sources', inRaw('-s 203.0.113.0/24'), 'note', 'applies only to'],
])

test.each([
  ['itself', [FROM_OUTSIDE]],
  ['a chain that it calls', [':closed -', '-A DOCKER-USER -j closed', '-A closed -i eth0 -j DROP']],
])('the remedy for replies goes into DOCKER-USER, which drops them in %s, and admits nothing else', (_, rules) => {
  const facts = healthy(masqueraded(...DOCKER_USER, '-A DOCKER-USER -s 198.51.100.9/32 -j DROP', ...rules))
  expect(findingsOf('pods-outside', facts).flatMap(commandsOfSteps)).toEqual([
    'iptables -I DOCKER-USER 2 -i eth0 -o cni0 -d 10.244.0.0/16 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT',
  ])
})

testCheck('firewall-unit', [
  ['a failed unit', { failedFirewallUnits: ['nftables.service'] }, 'warning', 'nftables.service has failed'],
])

test('a rule against outside DNS alone is a note that is shown', () => {
  const facts = healthy({ ...IP_MASQ, ...iptables('-A FORWARD -p udp -m udp --dport 53 -j DROP') })
  expect(findingsOf('pods-outside', facts)[0]).toMatchObject({ severity: 'note', isAlwaysShown: true })
})

test.each([
  ['the pod network', { dst: '10.244.0.0', dstlen: 16 }, 'warning'],
  ['all destinations', {}, 'ok'],
])('a policy rule prohibits one pod, behind an exception for %s', (_, selector, severity) => {
  const rules: PolicyRule[] = [
    { family: 'ipv4', priority: 0, src: 'all', table: 'local' },
    { family: 'ipv4', priority: 49, src: 'all', table: 'main', ...selector },
    { family: 'ipv4', priority: 50, src: '10.244.1.7', action: 'prohibit' },
  ]
  const port = link('veth7', { master: 'cni0' })
  const pod = { port, podLink: link('eth0'), netns: undefined, addresses: [address('10.244.1.7/24')], name: undefined }
  const facts = healthy({ ...IP_MASQ, ...nat('-j MASQUERADE'), rules, podPorts: [pod] })
  expect(findingsOf('pods-outside', facts)).toMatchObject([{ severity }])
})

test('the first sentence does not call a redirection a drop', () => {
  const facts = healthy(
    iptables('*nat', ':PREROUTING ACCEPT', '-A PREROUTING -i cni0 -p tcp -j REDIRECT --to-ports 15001'),
  )
  const lead = { ...findingsOf('forward-policy', facts)[0]!, check: 'forward-policy', group: 'host', docs: '' } as const
  expect(diagnoseHost([lead], [], 1).sentence).toContain('on this host redirects packets of pods')
})

test('no exempting rule is suspected while the daemon cannot write its masquerade rules', () => {
  const condition = { code: 'masquerade-missing', severity: 'degraded', about: 'host', subject: 'iptables' } as const
  const facts = withStatus({ conditions: [{ ...condition, message: '', remedy: null }] }, { ...IP_MASQ, ...nat() })
  expect(findingsOf('pods-outside', facts)).toMatchObject([
    { severity: 'note', message: expect.stringContaining('once the daemon can write its rules') },
  ])
})

/** Gives the packets of that kind that leave for a peer another route. */
function routing(kind: Flow['kind'], decision: Partial<RouteDecision>) {
  const facts = healthy()
  const flows = flowsAlong(checkedPaths(facts.view), facts)
    .filter((flow) => flow.kind === kind && flow.packet.direction === 'output')
    .map((flow) => routed(flow, decision))
  return { hostFlows: readable({ ruleset: savedRules('ipv4'), flows }) }
}

const VPN = { hops: [into('wg0')], rule: { family: 'ipv4', priority: 5270, src: 'all', table: '52' } } as const

testCheck('route-lookup', [
  ['pods in a VPN', routing('pods', VPN), 'error', 'goes to wg0 by rule "5270: from all lookup 52", not to flannel.1'],
  [
    'one wrong next hop of two',
    routing('pods', { hops: [into('flannel.1'), into('eth0')] }),
    'error',
    'flannel.1 or eth0',
  ],
  ['a detour that works', routing('tunnel', VPN), 'note', 'goes to wg0'],
  [
    'a detour that fails',
    { ...routing('tunnel', VPN), survey: briefSurvey(peerRow(3, { vtepMs: null })) },
    'error',
    'does not answer',
  ],
  ['a detour that was not probed', { ...routing('tunnel', VPN), survey: null }, 'warning', 'not to eth0'],
  ['no route to a peer', { ...routing('tunnel', {}), survey: null }, 'error', 'has no route'],
])

test('the exception from a policy rule covers the whole link, and lasts or says that it does not', () => {
  const remedyUnder = (rule: PolicyRule) =>
    findingsOf('route-lookup', healthy({ ...routing('tunnel', { ...VPN, rule }), survey: null }))[0]!.remedy
  const exception = 'ip rule add to 192.0.2.0/24 lookup main priority 5269'
  expect(remedyUnder(VPN.rule)).toEqual(remedyWithCommands(exception))
  expect(remedyUnder(VPN.rule)).toEqual(remedyMatching('only the running kernel'))
  const lasting = remedyUnder({ ...VPN.rule, hasUnits: true })
  expect(commandsOfSteps(lasting)).toEqual([exception, expect.stringMatching(`ExecStart=${exception}.* enable `)])
  expect(lasting).not.toEqual(remedyMatching('only the running kernel'))
})

const UFW = [':INPUT DROP', ':FORWARD DROP', ':ufw-before-input -', '-A INPUT -j ufw-before-input']
const STORE = { storePorts: [2479, 2480] } as const

test('a closed port of the store is found before the first start, with the rule that opens it', () => {
  const found = findingsOf('store-ports', neverRun({ ...iptables(...UFW), ...STORE }))
  expect(found).toMatchObject([
    { severity: 'warning', remedy: remedyMatching(/`ufw allow .* port 2479 proto tcp`/) },
    { severity: 'warning', remedy: remedyMatching(/`ufw allow .* port 2480 proto tcp`/) },
  ])
})

test('a firewall that flannelette keeps need not admit members that do not exist yet', () => {
  const found = findingsOf('store-ports', neverRun({ ...iptables(...UFW), ...STORE, hasKeptFirewall: true }))
  expect(found).toMatchObject([{ remedy: remedyMatching(/port 2479/) }])
})

testCheck('store-ports', [
  [
    'open',
    { ...iptables('-A INPUT -p tcp -m tcp --dport 2479:2480 -j ACCEPT', REJECT), ...STORE },
    'ok',
    'TCP 2479 and 2480',
  ],
  [
    'only the tunnel is open',
    { ...iptables(OPEN, REJECT), ...STORE },
    'error',
    'TCP from 192.0.2.2 to 192.0.2.1 port 2479',
  ],
  [
    'a rule for this port',
    { ...iptables('-A INPUT -p tcp -m tcp --dport 2479 -j DROP'), ...STORE },
    'error',
    'port 2479',
  ],
])

test('the rule for the store names TCP', () => {
  const [found] = findingsOf('store-ports', healthy({ ...iptables(OPEN, REJECT), ...STORE }))
  expect(commandsOfSteps(found)).toEqual([
    expect.stringMatching(/^iptables -I INPUT 2 .* -p tcp --dport 2479 -j ACCEPT$/),
  ])
})

test("a policy that the daemon's rules will precede is no finding before the first start", () => {
  const severities = (facts: Parameters<typeof neverRun>[0]) =>
    findingsOf('forward-policy', neverRun(facts)).map(({ severity }) => severity)
  expect(severities(iptables(...UFW))).toEqual(['ok'])
  expect(severities(iptables('-A FORWARD -j REJECT'))).toEqual(['warning'])
  expect(severities({ ...iptables(...UFW), installed: { ip: true, iptables: false, nft: true } })).toEqual(['warning'])
})

test('no finding shows the ports that stand for those of pods', () => {
  const found = findingsOf('forward-policy', healthy(iptables('-A FORWARD -j REJECT')))
  expect(found).toMatchObject([{ severity: 'error' }])
  expect(JSON.stringify(found)).not.toMatch(/7777|32768/)
})

test('no command names a bridge that the host neither has nor has configured', () => {
  const links = healthy().links.filter(({ ifname }) => ifname !== 'cni0')
  const closed = { ...iptables('-A FORWARD -j REJECT'), links }
  const remedy = remedyMatching('depends on the bridge')
  expect(findingsOf('forward-policy', neverRun(closed))).toMatchObject([{ severity: 'warning', remedy }])
  expect(findingsOf('forward-policy', healthy(closed))).toMatchObject([{ severity: 'error', remedy }])
  expect(findingsOf('forward-policy', withStatus({ setupRole: 'joined' }, closed))).toMatchObject([
    { severity: 'note' },
  ])
})

test.each([
  [UFW, 'ufw allow in on podman1 from 10.244.0.0/16 to 10.244.1.129 port 53 proto udp'],
  [[REJECT], 'iptables -I INPUT -i podman1 -s 10.244.0.0/16 -d 10.244.1.129 -p udp --dport 53 -j ACCEPT'],
])("under %j, DNS to Podman's bridge is opened for UDP and TCP", (rules, command) => {
  const configuredBridges = [{ name: 'podman1', subnet: '10.244.1.128/25', nameServer: '10.244.1.129' }]
  const hostFlows = readable({ ruleset: savedRules('ipv4', ...rules), flows: [] })
  expect(findingsOf('pods-dns', { ...healthy(), links: [], configuredBridges, hostFlows })).toMatchObject([
    { severity: 'error', remedy: remedyWithCommands(command, command.replace('udp', 'tcp')) },
  ])
})

test.each([
  ['10.244.2.2/32', 'ip address delete 10.244.2.2/32 dev dummy0'],
  ['10.244.2.2/24', 'ip address show to 10.244.2.2'],
])("this host has %s, the address of a peer's pod", (held, remedy) => {
  const kept = routing('pods', { hops: [into('lo')], entry: { type: 'local', dst: '10.244.2.2' } })
  const links = [...healthy().links, link('dummy0', { addr_info: [address(held)] })]
  expect(remedyText(findingsOf('route-lookup', healthy({ ...kept, links }))[0]?.remedy)).toContain(remedy)
})
