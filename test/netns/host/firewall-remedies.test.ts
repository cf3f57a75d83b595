// The printed remedies against real packets, under a small sample of rule sets.
// @module-tag firewall
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { findDropCauses } from '../../../src/host/firewall/remedy/drop-causes.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { flowsBetween } from '../../../src/host/flows.ts'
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
  const rule =
    "--zone=public '--add-rich-rule=rule priority=-1 family=ipv4 source address=192.0.2.2 port port=8472 protocol=udp accept'"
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

const nftFile = (...rules: string[]) =>
  `table inet filter {\nchain input {\ntype filter hook input priority 0; policy drop;\n${rules.join('\n')}\n}\n}`
const iptablesFile = (...rules: string[]) =>
  ['*raw', 'COMMIT', '*filter', ':INPUT DROP [0:0]', ...rules, 'COMMIT', '*mangle', 'COMMIT', ''].join('\n')

test.each([
  ['nft', 'a policy', nftFile('ct state established accept'), true],
  ['nft', 'a last rule', nftFile('ct state invalid drop', 'tcp dport 22 accept', 'counter drop'), true],
  ['nft', 'a last rule behind a ban', nftFile('ip saddr 192.0.2.9 drop', 'drop'), false],
  ['nft', 'a last rule behind a map of bans', nftFile('ip saddr vmap { 192.0.2.9 : drop }', 'drop'), false],
  ['iptables-nft', 'a policy', iptablesFile(), true],
  [
    'iptables-nft',
    'a last rule',
    iptablesFile('-A INPUT -m conntrack --ctstate INVALID -j DROP', '-A INPUT -j DROP'),
    true,
  ],
  [
    'iptables-nft',
    'a last rule behind a ban',
    iptablesFile('-A INPUT -s 192.0.2.9 -j DROP', '-A INPUT -j DROP'),
    false,
  ],
] as const)('%s, with %s: the remedy is saved unless it would then pass a ban', async (program, _, text, isSaved) => {
  const host = await FirewallHost.enter()
  await host.load([{ program, text }])
  const savedIn = `${temporaryDirectory()}/rules`
  writeFileSync(savedIn, text)
  const ruleset = await readRuleset()
  const packet = packetOn('from a peer', 'ipv4')
  const flows = [{ kind: 'tunnel', packet, underlayNetwork: '192.0.2.0/24' }] as const
  const [cause] = findDropCauses(flows, { ...ruleset, chains: ruleset.chains.map((chain) => ({ ...chain, savedIn })) })
  await runSteps(cause!.opening, (line) => run(['sh', '-c', line]))

  const saved = readFileSync(savedIn, 'utf8')
  if (!isSaved) {
    expect(saved).toBe(text)
    expect(String(cause!.opening)).toContain(`add it to ${savedIn}`)
    return
  }
  await host.load([{ program, text: saved }])
  await expect.poll(host.send(packet)).toBe('arrived')
  expect(host.send({ ...packet, destinationPort: 8473 })()).toBe('lost')
})
