// What is read on a host with many rules and pods. The tests count programs and what they list, and time nothing.
// @module-tag firewall
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { holdersOf } from '../../../src/host/address-holders.native.ts'
import { firewallRemovals } from '../../../src/host/firewall/firewall-rules.ts'
import { reachableRules } from '../../../src/host/firewall/verdict/reachable-rules.ts'
import { readBoundedRuleset, readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { firewallVerdict } from '../../../src/host/firewall/verdict/verdict.ts'
import type { DescribedPacket } from '../../../src/host/packet.ts'
import type { PodPort } from '../../../src/host/pod-ports.ts'
import { readHostRouting } from '../../../src/host/routes/host-routing.ts'
import { readHost } from '../../../src/host/snapshot.ts'
import { clusterIp, serviceRules } from '../../support/firewall/service-rules.ts'
import { enterNetwork } from '../../support/host/namespace-socket.ts'
import { ip, linesOf, ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryPath } from '../../support/host/this-process.ts'

const BETWEEN_PODS: DescribedPacket = {
  family: 'ipv4',
  direction: 'forward',
  protocol: 'tcp',
  state: 'new',
  source: '10.244.1.2',
  destination: '10.244.2.2',
  destinationPort: 80,
  inputDevice: 'cni0',
  outputDevice: 'flannel.1',
}
const KUBE_PROXY = serviceRules({ services: 200, podNetwork: '10.244.0.0/16', endpoint: () => '10.244.2.9' })
const BANS = Array.from({ length: 3000 }, (_, index) => `100.64.${index >> 8}.${index & 255}`)
const LOGGED = ['nft', 'nsenter', 'ip', 'iptables', 'iptables-nft', 'iptables-save', 'iptables-nft-save']

function enterHost(): string {
  const namespace = ownNamespace()
  onTestFinished(enterNetwork(namespace))
  return namespace
}

function load(program: string, text: string): void {
  execFileSync(program, program === 'nft' ? ['-f', '-'] : ['--noflush'], { input: text })
}

/** Returns a function that lists the command lines since this call. */
function logPrograms(): () => string[] {
  const path = process.env.PATH!
  const directory = temporaryPath(path)
  writeFileSync(`${directory}/log`, '')
  for (const program of LOGGED) {
    const script = `#!/bin/sh\necho ${program} "$*" >>${directory}/log\nPATH=${path} exec ${program} "$@"\n`
    writeFileSync(`${directory}/${program}`, script, { mode: 0o755 })
  }
  return () => linesOf(readFileSync(`${directory}/log`, 'utf8'))
}

/** The commands that load all rules of the table `nat`. */
const LOADS_NAT = /list (ruleset|tables|table ip nat)|-save|-t nat -S$/

describe.each(['iptables-nft', 'iptables-legacy'])("beside kube-proxy's rules in %s", (program) => {
  function busyHost(): string {
    const namespace = enterHost()
    load(`${program}-restore`, KUBE_PROXY)
    load(`${program}-restore`, '*filter\n-A FORWARD -s 10.244.1.2 -d 10.244.2.2 -j DROP\nCOMMIT\n')
    return namespace
  }

  test('a tool gets the same rules as from a listing of the whole ruleset', async () => {
    const namespace = busyHost()
    const [inParts, whole] = [await readRuleset(), await readRuleset({ namespace })]
    const names = (ruleset: typeof whole) => new Set(reachableRules(ruleset).map(({ name }) => JSON.stringify(name)))
    expect(names(inParts)).toEqual(names(whole))
    expect(names(inParts).size).toBeGreaterThan(2200)
    expect(firewallVerdict(inParts, { ...BETWEEN_PODS, destination: clusterIp(199) }).kind).toBe('redirected')
  })

  test('a service finds the rule that drops, and holds none of the Services', async () => {
    busyHost()
    const ruleset = await readBoundedRuleset()
    expect(firewallVerdict(ruleset, BETWEEN_PODS)).toMatchObject({ kind: 'dropped', rule: { chain: 'FORWARD' } })
    expect(firewallVerdict(ruleset, { ...BETWEEN_PODS, source: '10.244.1.3' }).kind).toBe('accepted')
    expect(reachableRules(ruleset).length).toBeLessThan(30)
  })

  test('a chain of an earlier daemon is found, although no rule leads to it', async () => {
    busyHost()
    load(`${program}-restore`, '*nat\n:FLANNEL-POSTRTG-2 -\nCOMMIT\n')
    const { commands } = await firewallRemovals()
    expect(commands).toMatchObject([{ input: expect.stringContaining('-X FLANNEL-POSTRTG-2') }])
  })
})

test('no program of a service loads the large table of nf_tables, and a tool loads it once', async () => {
  enterHost()
  load('iptables-nft-restore', KUBE_PROXY)
  const commands = logPrograms()
  await readBoundedRuleset()
  await firewallRemovals()
  expect(commands().filter((command) => LOADS_NAT.test(command))).toEqual([])
  await readRuleset()
  expect(commands().filter((command) => LOADS_NAT.test(command))).toHaveLength(1)
})

test('a tool sees a rule of nft in a large table of iptables', async () => {
  enterHost()
  load('iptables-nft-restore', `*filter\n:BANS -\n${BANS.map((ban) => `-A BANS -s ${ban} -j DROP\n`).join('')}COMMIT\n`)
  load('iptables-nft-restore', '*filter\n-A FORWARD -j BANS\nCOMMIT\n')
  load('nft', 'add rule ip filter FORWARD tcp dport { 80, 443 } drop')
  const ruleset = await readRuleset()
  expect(firewallVerdict(ruleset, BETWEEN_PODS).kind).toBe('dropped')
  expect(firewallVerdict(ruleset, { ...BETWEEN_PODS, destinationPort: 81 }).kind).toBe('accepted')
})

test('in a large filter table a service follows the small chains, and has no verdict behind a large one', async () => {
  enterHost()
  const bans = BANS.map((ban) => `ip saddr ${ban} drop`).join('\n')
  load(
    'nft',
    `table inet wall { chain bans {\n${bans}\n}; chain pods { tcp dport 80 drop; }
     chain in { type filter hook input priority 0; jump bans; }
     chain through { type filter hook forward priority 0; jump pods; }; }`,
  )
  const ruleset = await readBoundedRuleset()
  expect(firewallVerdict(ruleset, BETWEEN_PODS)).toMatchObject({ kind: 'dropped', rule: { chain: 'pods' } })
  const toHost = { ...BETWEEN_PODS, direction: 'input', outputDevice: undefined } as const
  expect(firewallVerdict(ruleset, toHost)).toMatchObject({ kind: 'unknown', rule: { chain: 'bans' } })
  expect(firewallVerdict(await readRuleset(), toHost).kind).toBe('accepted')
})

test('a service does not list a table with large sets, and says so', async () => {
  enterHost()
  const elements = BANS.flatMap((ban) => [ban, ban.replace('64', '65')])
  load(
    'nft',
    `table inet wall { set bans { type ipv4_addr; elements = { ${elements} }; }
     chain through { type filter hook forward priority 0; ip saddr @bans drop; }; }`,
  )
  const commands = logPrograms()
  const verdict = firewallVerdict(await readBoundedRuleset(), BETWEEN_PODS)
  expect(verdict).toEqual({ kind: 'unread', why: 'the table inet wall is too large for a service to list' })
  expect(commands()).toEqual([])
})

test('the addresses of all pods are read without entering one, and are those that `ip` shows inside', async () => {
  const host = enterHost()
  ip('link', 'add', 'cni0', 'up', 'type', 'bridge')
  const pods = [1, 2, 3].map((number) => {
    const pod = ownNamespace()
    ip(
      'link',
      'add',
      `veth${number}`,
      'master',
      'cni0',
      'type',
      'veth',
      'peer',
      'name',
      'eth0',
      'mtu',
      '1400',
      'netns',
      pod,
    )
    ip('-n', pod, 'address', 'add', `10.244.1.${number}/24`, 'dev', 'eth0')
    ip('-n', pod, 'address', 'add', `fd00:10:244::${number}/64`, 'dev', 'eth0')
    return pod
  })
  ip('-n', pods[2]!, 'link', 'add', 'guests', 'type', 'bridge')
  ip('-n', pods[2]!, 'link', 'set', 'eth0', 'master', 'guests')
  const described = ({ name, netns, podLink, addresses }: PodPort) => ({
    name,
    netns,
    link: [podLink?.ifname, podLink?.mtu, podLink?.address, podLink?.master],
    addresses: addresses.map(({ family, local, prefixlen, tentative }) => [family, local, prefixlen, tentative]),
  })
  const entered = (await readHost(['podPorts'], { namespace: host })).podPorts.map(described)
  const commands = logPrograms()
  expect((await readHost(['podPorts'])).podPorts.map(described)).toEqual(entered)
  expect(entered.map(({ addresses }) => addresses.length)).toEqual([2, 2, 2])
  expect(commands()).toEqual(['ip -json -details address show'])
})

describe('the routes of a host', () => {
  const NETWORKS = ['10.244.0.0/16', 'fd00:10:244::/56'].map((text) => parseIpPrefix(text)!)

  function routedHost(): string {
    const host = enterHost()
    ip(...'link add flannel.1 up type veth peer name eth0'.split(' '))
    for (const command of [
      'link set eth0 up',
      'address add 192.0.2.1/24 dev eth0',
      'address add 10.244.1.0/32 dev flannel.1',
      'route add 10.244.0.0/16 dev flannel.1 proto 142',
      'route add fd00:10:244::/56 dev flannel.1 proto 142',
      'route add 10.244.7.0/24 via 192.0.2.2 table 7',
      'route add 100.64.0.0/24 via 192.0.2.2',
    ])
      ip(...command.split(' '))
    return host
  }

  test('are listed only inside the pod networks while no other program has a route into the device', async () => {
    const namespace = routedHost()
    const ofWholeListing = await readHostRouting('flannel.1', NETWORKS, { namespace })
    const commands = logPrograms()
    expect(await readHostRouting('flannel.1', NETWORKS)).toEqual(ofWholeListing)
    expect(ofWholeListing.routes).toContainEqual(expect.objectContaining({ dst: '10.244.7.0/24', table: '7' }))
    expect(commands().filter((command) => !command.includes(' root '))).toEqual([])
  })

  test.each([
    '198.51.100.0/24 via 10.244.2.0 dev flannel.1 onlink table 9',
    '198.51.100.0/24 nexthop via 192.0.2.2 nexthop via 10.244.2.0 dev flannel.1 onlink',
    '2001:db8:7::/64 dev flannel.1',
  ])('are all listed beside the route %s', async (route) => {
    routedHost()
    ip('route', 'add', ...route.split(' '))
    const { routes, rules } = await readHostRouting('flannel.1', NETWORKS)
    expect(routes.map(({ dst }) => dst)).toEqual(expect.arrayContaining([route.split(' ')[0], '100.64.0.0/24']))
    expect(rules).not.toEqual([])
  })
})

test('the kernel names the working interfaces that have an address', async () => {
  enterHost()
  for (const command of [
    'link add eth0 up type veth peer name eth1',
    'link set eth1 up',
    'address add 192.0.2.1/24 dev eth0',
    'address add 192.0.2.2/24 dev eth0 label eth0:1',
    'address add 192.0.2.3 peer 192.0.2.4 dev eth0',
    'address add 2001:db8::1/64 dev eth0 nodad',
  ])
    ip(...command.split(' '))
  const holders = () =>
    ['192.0.2.1', '192.0.2.2', '192.0.2.3', '192.0.2.4', '2001:db8::1'].map((text) => holdersOf(parseIpAddress(text)!))
  await expect.poll(holders).toEqual([['eth0'], ['eth0:1'], ['eth0'], [], ['eth0']])
  // eth0 stays up, and loses its carrier.
  ip('link', 'set', 'eth1', 'down')
  await expect.poll(() => holders().flat()).toEqual([])
})
