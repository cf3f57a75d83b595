// The printed remedies against real packets, under a small sample of rule sets.
// @module-tag firewall
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { findDropCauses, openingSteps } from '../../../src/host/firewall/remedy/drop-causes.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { readSavedRules } from '../../../src/host/firewall/verdict/saved-chains.ts'
import { type Flow, flowsBetween } from '../../../src/host/flows.ts'
import { commandsOfSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { ADDRESSES, FirewallHost, packetOn, type RuleFile } from '../../support/firewall/firewall-host.ts'
import { compareRemedies } from '../../support/firewall/remedy-twin.ts'
import { routerRules } from '../../support/firewall/typical-rules.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test.each([
  ['router', 'ipv4', 3],
  ['Docker', 'ipv4', 2],
  ['k3s', 'ipv6', 2],
  ['random', 'ipv4', 5],
  ['random', 'ipv6', 5],
] as const)(
  'one round of remedies restores the overlay and opens nothing else: %s rules, %s',
  async (shape, family, count) => {
    const { restored, outsideProbesLost } = await compareRemedies(shape, family, count, 24)
    expect(Math.min(restored, outsideProbesLost)).toBeGreaterThan(0)
  },
)

/** Returns the commands for the tunnel and for pods under these rules. */
async function commandsUnder(files: readonly RuleFile[]): Promise<string[][]> {
  await (await FirewallHost.enter()).load(files)
  const tunnel = { kind: 'tunnel', packet: packetOn('from a peer', 'ipv4') } as const
  const flows = [tunnel, ...flowsBetween(packetOn('from a pod', 'ipv4'), '10.244.0.0/16')]
  return findDropCauses(flows, await readRuleset()).map(({ opening }) => commandsOfSteps(opening))
}

test('the table of firewalld gets a rich rule for the peer, and a zone with a policy for pods', async () => {
  const text = readFileSync('test/golden/firewall/firewalld.nft', 'utf8')
  const list = 'firewall-cmd --zone="$(firewall-cmd --get-default-zone)" --list'
  const rule = `--zone="$(firewall-cmd --get-zone-of-interface=eth0)" '--add-rich-rule=rule priority=-1 family=ipv4 source address=192.0.2.2 port port=8472 protocol=udp accept'`
  expect(await commandsUnder([{ program: 'nft', text }])).toEqual([
    [`firewall-cmd ${rule}`, `firewall-cmd --permanent ${rule}`],
    [
      'firewall-cmd --permanent --quiet --new-zone=flannel || true',
      ...['service', 'port', 'source-port', 'protocol'].map(
        (kind) => `${list}-${kind}s | xargs -rn1 firewall-cmd --permanent --zone=flannel --add-${kind}`,
      ),
      `${list}-rich-rules | grep . | xargs -rn1 -d '\\n' firewall-cmd --permanent --zone=flannel --add-rich-rule`,
      'firewall-cmd --permanent --zone=flannel --add-interface=flannel+ --add-interface=cni0',
      'firewall-cmd --permanent --quiet --new-policy=flannel-pods || true',
      'firewall-cmd --permanent --policy=flannel-pods --add-ingress-zone=flannel',
      'firewall-cmd --permanent --policy=flannel-pods --add-egress-zone=ANY',
      "firewall-cmd --permanent --policy=flannel-pods '--add-rich-rule=rule family=ipv4 source address=10.244.0.0/16 accept'",
      'firewall-cmd --reload',
    ],
  ])
})

/** The chains of firewalld 2.5, which rejects in a chain for each pair of zones. */
const firewalld25 = (dispatch: string) => `table inet firewalld {
  set office { type ipv4_addr; elements = { 192.0.2.2 }; }
  chain filter_IN_work_to_HOST { reject; }
  chain filter_IN_public_to_HOST { reject; }
  chain filter_INPUT_dispatch {
    ip saddr 198.51.100.0/24 jump filter_IN_public_to_HOST
    ${dispatch} jump filter_IN_work_to_HOST
    jump filter_IN_public_to_HOST
  }
  chain filter_INPUT { type filter hook input priority 10; ct state established accept; jump filter_INPUT_dispatch; }
}`

test.each([
  ['iifname "eth0"', '--get-zone-of-interface=eth0'],
  ['iifname "eth*"', '--get-zone-of-interface=eth+'],
  ['ip saddr 192.0.2.0/24', '--get-zone-of-source=192.0.2.0/24'],
  ['ip saddr @office', '--get-zone-of-source=ipset:office'],
  ['iifname "eth7"', undefined],
])('the remedy asks firewalld 2.5 for the zone of %s', async (dispatch, question) => {
  const [forTunnel] = await commandsUnder([{ program: 'nft', text: firewalld25(dispatch) }])
  const option = question && `--zone="$(firewall-cmd ${question})"`
  expect(forTunnel!.map((command) => /--zone.*(?= '--add)/.exec(command)?.[0])).toEqual([option, option])
})

test('a reload of firewalld for another bridge restores the rules of Podman', async () => {
  const [, forPods] = await commandsUnder([
    { program: 'nft', text: readFileSync('test/golden/firewall/firewalld.nft', 'utf8') },
    { program: 'iptables-nft', text: '*filter\n:NETAVARK_FORWARD -\n-A FORWARD -j NETAVARK_FORWARD\nCOMMIT\n' },
  ])
  expect(forPods!.slice(-2)).toEqual(['firewall-cmd --reload', 'podman network reload --all'])
})

test('the table of fw4 gets no rule, because fw4 would replace it', async () => {
  const pick = <T>(...values: T[]) => values[0]!
  const site = { family: 'ipv4', addresses: ADDRESSES.ipv4, network: '10.244.0.0/16', pick } as const
  expect(await commandsUnder(routerRules(site, 'inet fw4'))).toEqual([[], []])
})

const nftFile = (...rules: string[]) => `table ip6 filter {
\tchain input {
\t\tdrop
\t}
}
table inet filter {
\tchain input {
\t\ttype filter hook input priority 0; policy drop;
${rules.map((rule) => `\t\t${rule}\n`).join('')}\t}
}`
const iptablesFile = (...rules: string[]) =>
  ['*raw', 'COMMIT', '*filter', ':INPUT DROP [0:0]', ...rules, 'COMMIT', '*mangle', 'COMMIT', ''].join('\n')

/** Runs the remedies for the flows on a host that loads `text` at boot. Resolves with them, and with the new text. */
async function followRemedies(program: RuleFile['program'], text: string, flows: readonly Flow[]) {
  const root = temporaryDirectory()
  const file = `${root}/etc/${program === 'nft' ? 'nftables.conf' : 'iptables/rules.v4'}`
  const unit = `${root}/etc/systemd/system/sysinit.target.wants/${program === 'nft' ? 'nftables' : 'netfilter-persistent'}.service`
  for (const path of [file, unit]) mkdirSync(dirname(path), { recursive: true })
  writeFileSync(unit, '')
  writeFileSync(file, text)
  const ruleset = await readRuleset()
  const chains = ruleset.chains.map((chain) => {
    const name = { ...chain.name, program: chain.name.program.replace(/-.*/, '') }
    return { ...chain, saved: readSavedRules(name, root) }
  })
  // The commands of separate findings are all printed before the first one changes the file.
  const remedies = flows.map((flow) => openingSteps(findDropCauses([flow], { ...ruleset, chains })))
  for (const remedy of remedies) await runSteps(remedy, (line) => run(['sh', '-c', line]))
  return { remedies, saved: readFileSync(file, 'utf8') }
}

const TUNNEL_PACKET = packetOn('from a peer', 'ipv4')
const toPort = (destinationPort: number): Flow => ({
  kind: 'tunnel',
  packet: { ...TUNNEL_PACKET, destinationPort },
  underlayNetwork: '192.0.2.0/24',
})

const NFT_BAN = 'udp sport 999 drop'
const BAN = '-A INPUT -p udp --sport 999 -j DROP'

test.each([
  ['nft', 'a policy', nftFile(NFT_BAN, 'ct state established accept')],
  ['nft', 'a last rule', nftFile('ct state invalid drop', NFT_BAN, 'tcp dport 22 accept', 'drop')],
  ['nft', 'a map of bans', nftFile('udp sport vmap { 999 : drop }', 'counter packets 7 bytes 420 drop;')],
  ['nft', 'a ban of two lines', nftFile('udp sport 999 \\', 'drop', 'drop # übrig')],
  ['nft', 'marks that mean something to sed', nftFile(NFT_BAN, 'log prefix "[a|b] & .* " drop')],
  ['nft', 'an older syntax', nftFile(NFT_BAN, 'reject with icmpx type admin-prohibited')],
  ['iptables-nft', 'a policy', iptablesFile(BAN)],
  ['iptables-nft', 'a last rule', iptablesFile(BAN, '-A INPUT -j LOG', '-A INPUT -j REJECT')],
  [
    'iptables-nft',
    'a rule without its defaults',
    iptablesFile(BAN, '-A INPUT -s 192.0.2.2 -p udp --dport 8000:9000 -j DROP'),
  ],
  ['iptables-nft', 'a chain that drops', iptablesFile(':rest - [0:0]', BAN, '-A INPUT -j rest', '-A rest -j DROP')],
] as const)('%s, with %s: the saved remedies load, and stand behind a ban', async (program, _, text) => {
  const host = await FirewallHost.enter()
  await host.load([{ program, text }])
  const { saved } = await followRemedies(program, text, [toPort(8472), toPort(8474)])

  await host.load([{ program, text: saved }])
  for (const port of [8472, 8474]) await expect.poll(host.send(toPort(port).packet)).toBe('arrived')
  expect(host.send(toPort(8473).packet)()).toBe('lost')
  expect(host.send({ ...TUNNEL_PACKET, sourcePort: 999 })()).toBe('lost')
})

test('a rule that the file lacks gets no saving command, and the remedy says so', async () => {
  await (await FirewallHost.enter()).load([{ program: 'iptables-nft', text: iptablesFile(BAN, '-A INPUT -j DROP') }])
  const { remedies, saved } = await followRemedies('iptables-nft', iptablesFile(BAN), [toPort(8472)])
  expect(saved).toBe(iptablesFile(BAN))
  expect(String(remedies[0])).toMatch(/lasts until the next reboot.*no rule number/)
})

test('rules for DOCKER-USER declare that chain once, in a file that lacks it', async () => {
  const host = await FirewallHost.enter()
  const ofDocker = [
    ':DOCKER-USER -',
    ':DOCKER -',
    '-A FORWARD -j DOCKER-USER',
    '-A FORWARD -j DOCKER',
    '-A DOCKER -j DROP',
  ]
  await host.load([{ program: 'iptables-nft', text: iptablesFile(...ofDocker, '-A DOCKER-USER -j RETURN') }])
  const [request, , , , , , , back] = flowsBetween(packetOn('from a pod', 'ipv4'), '10.244.0.0/16')
  const { saved } = await followRemedies('iptables-nft', iptablesFile(), [request!, back!])
  expect(saved.match(/^(:|-A )DOCKER-USER/gm)).toEqual([':DOCKER-USER', '-A DOCKER-USER', '-A DOCKER-USER'])
  await host.load([{ program: 'iptables-nft', text: saved }])
})
