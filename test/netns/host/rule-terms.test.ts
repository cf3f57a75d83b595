// The terms of rules as the real programs list them, and what the remedies conclude from them. A row has the same rule for
// iptables and for nft.
// @module-tag firewall
// @module-tag ping
// @module-tag sysctl
import { expect, test } from 'vitest'
import { guardedContainer, ownerOf } from '../../../src/host/firewall/remedy/owners.ts'
import { dropsOnlyUnusual } from '../../../src/host/firewall/remedy/selective-rules.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { matchedValues } from '../../../src/host/firewall/verdict/rule-terms.ts'
import type { RuleName } from '../../../src/host/firewall/verdict/ruleset.ts'
import { readyHost } from '../../support/firewall/kernel-comparison.ts'

/** `null` where a program has no such rule. */
type Row<Wanted> = readonly [iptables: string | null, nft: string | null, wanted: Wanted]

interface Site {
  readonly table: string
  readonly hook: string
  readonly nftTable?: string
}

const FILTER: Site = { table: 'filter', hook: 'forward' }

/** Loads the rules of both programs, and returns each with the result that its row wants. */
async function listed<Wanted>(site: Site, rows: readonly Row<Wanted>[]): Promise<[RuleName, Wanted][]> {
  const { table, hook, nftTable = 'terms' } = site
  const chain = hook.toUpperCase()
  const ofIptables = rows.filter(([line]) => line !== null)
  const ofNft = rows.filter(([, line]) => line !== null)
  const saved = [`*${table}`, ':next - [0:0]', ...ofIptables.map(([line]) => `-A ${chain} ${line}`), 'COMMIT\n']
  const header = `type ${table === 'nat' ? 'nat' : 'filter'} hook ${hook} priority 0;`
  const lines = ofNft.map(([, line]) => `${line}\n`).join('')
  const host = await readyHost('ipv4')
  await host.load([
    { program: 'iptables-nft', text: saved.join('\n') },
    { program: 'nft', text: `table ip ${nftTable} {\nchain next {}\nchain c {\n${header}\n${lines}}\n}\n` },
  ])
  const { chains } = await readRuleset()
  const rules = [chain, 'c'].flatMap(
    (wanted) => chains.find(({ name, rules }) => name.chain === wanted && rules.length > 0)!.rules,
  )
  const all = [...ofIptables, ...ofNft]
  expect(rules).toHaveLength(all.length)
  return rules.map(({ name }, index) => [name, all[index]![2]])
}

test('a rule has its actions, its jump target, its kind of rejection and its comment', async () => {
  const rules = await listed<Partial<RuleName>>(FILTER, [
    ['-j next', 'counter jump next', { matches: [], actions: ['jump'], jumpTarget: 'next' }],
    ['-g next', 'goto next', { actions: ['goto'], jumpTarget: 'next' }],
    ['-j RETURN', 'return', { actions: ['return'], jumpTarget: undefined }],
    ['-j REJECT', 'reject', { actions: ['reject'], rejectsWithReset: false }],
    ['-p tcp -j REJECT --reject-with tcp-reset', 'reject with tcp reset', { rejectsWithReset: true }],
    [
      '-m comment --comment "-j next tcp-reset" -j DROP',
      'drop comment "-j next tcp-reset"',
      { actions: ['drop'], jumpTarget: undefined, rejectsWithReset: false, comment: '-j next tcp-reset' },
    ],
    [
      null,
      'meta protocol vmap { arp : drop }',
      { actions: ['drop'], matches: [{ field: 'etherType', op: 'in', values: ['arp'] }] },
    ],
  ])
  for (const [rule, wanted] of rules) expect(rule, rule.text).toMatchObject(wanted)
})

test('a rule has the values that it matches', async () => {
  const rules = await listed<[Parameters<typeof matchedValues>[1], op: string, values: string[]]>(FILTER, [
    ['-s 10.0.0.0/8', 'ip saddr 10.0.0.0/8', ['source', '==', ['10.0.0.0/8']]],
    ['-d 10.0.0.1', 'ip daddr 10.0.0.1', ['destination', '==', ['10.0.0.1']]],
    ['! -i cni0', 'iifname != cni0', ['inputDevice', '!=', ['cni0']]],
    ['! -i cni0', 'iifname != cni0', ['inputDevice', '==', []]],
    ['-o cni0', 'oifname cni0', ['outputDevice', '==', ['cni0']]],
    ['-p udp --dport 80:90', 'udp dport 80-90', ['destinationPort', '==', ['80', '90']]],
    ['-p tcp -m multiport --dports 80,443', null, ['destinationPort', '==', ['80', '443']]],
    [null, 'tcp dport { 80, 443 }', ['destinationPort', 'in', ['80', '443']]],
    ['-m conntrack --ctorigdstport 80', 'meta l4proto tcp ct original proto-dst 80', ['originalPort', '==', ['80']]],
    [null, 'fib saddr . iif oif missing', ['source', '==', []]],
  ])
  for (const [rule, [field, op, values]] of rules) expect(matchedValues(rule, field, op), rule.text).toEqual(values)
})

test('a rule for NAT has its action, and the first address of a destination', async () => {
  const dnat = { actions: ['dnat'], dnatAddress: '10.0.0.1' }
  const rules = await listed<Partial<RuleName>>({ table: 'nat', hook: 'prerouting' }, [
    ['-p tcp -j DNAT --to-destination 10.0.0.1:80', 'meta l4proto tcp dnat to 10.0.0.1:80', dnat],
    ['-j DNAT --to-destination 10.0.0.1-10.0.0.5', 'dnat to 10.0.0.1-10.0.0.5', dnat],
    ['-j ACCEPT', 'accept', { actions: ['accept'], dnatAddress: undefined }],
  ])
  for (const [rule, wanted] of rules) expect(rule, rule.text).toMatchObject(wanted)
})

test('each form of notrack has that action', async () => {
  const rules = await listed({ table: 'raw', hook: 'prerouting' }, [
    ['-j NOTRACK', 'notrack', ['notrack']],
    ['-j CT --notrack', 'notrack counter comment "fast"', ['notrack']],
    [null, 'notrack accept', ['notrack', 'accept']],
  ])
  for (const [rule, wanted] of rules) expect(rule.actions, rule.text).toEqual(wanted)
})

test('a rule against floods or rare packets is told from one that hits ordinary packets', async () => {
  const rules = await listed(FILTER, [
    ['-m limit --limit 5/s -j RETURN', 'limit rate 5/second return', true],
    ['-m limit --limit 5/s -j DROP', 'limit rate 5/second drop', false],
    ['-m hashlimit --hashlimit-above 5/s --hashlimit-name a -j DROP', 'limit rate over 5/second drop', true],
    ['-m connlimit --connlimit-above 5 -j DROP', 'ct count over 5 drop', true],
    ['-m recent --rcheck --hitcount 5 -j DROP', 'meter m { ip saddr limit rate over 5/second } drop', true],
    ['-f -j DROP', 'ip frag-off & 0x1fff != 0 drop', true],
    ['! -f -j DROP', 'ip frag-off & 0x1fff == 0 drop', false],
    [null, 'ip hdrlength > 5 drop', true],
    [null, 'ip option lsrr exists drop', true],
    [null, 'ip option lsrr missing drop', false],
    ['-p tcp -m tcpmss --mss 1:500 -j DROP', 'tcp option maxseg size 1-500 drop', true],
    ['-m string --string evil --algo bm -j DROP', null, true],
    ['-m string ! --string good --algo bm -j DROP', null, false],
    ['-m ttl --ttl-lt 5 -j DROP', 'ip ttl < 5 drop', true],
    ['-m ttl --ttl-eq 64 -j DROP', 'ip ttl 64 drop', false],
    ['-m ttl ! --ttl-eq 5 -j DROP', 'ip ttl != 5 drop', false],
    ['-m length --length 0:20 -j DROP', 'meta length <= 20 drop', true],
    ['-m length --length 10000:65535 -j DROP', 'meta length > 10000 drop', true],
    ['-m length --length 0:200 -j DROP', 'meta length < 200 drop', false],
  ])
  for (const [rule, wanted] of rules) expect(dropsOnlyUnusual(rule, rule), rule.text).toBe(wanted)
})

test('a rule in a built-in chain shows its owner', async () => {
  const rules = await listed({ ...FILTER, nftTable: 'docker-bridges' }, [
    ['-i docker0 -o docker0 -j DROP', 'iifname docker0 counter drop comment "ICC"', 'Docker (icc=false)'],
    ['-i docker0 -o eth0 -j DROP', null, undefined],
    ['-m comment --comment cali:abc -j DROP', null, 'Calico'],
  ])
  for (const [rule, wanted] of rules) expect(ownerOf(rule)?.name, rule.text).toBe(wanted)
})

test('the remedy for a rule of Tailscale follows from what the rule tests', async () => {
  const rules = await listed(FILTER, [
    [
      '-s 100.64.0.0/10 -o tailscale0 -j DROP',
      'ip saddr 100.64.0.0/10 oifname tailscale0 drop',
      'Use addresses outside',
    ],
    [
      '-o tailscale0 -m conntrack ! --ctstate RELATED,ESTABLISHED -j DROP',
      'oifname tailscale0 ct state != { established, related } drop',
      'tailscale set --stateful-filtering=false',
    ],
  ])
  for (const [rule, wanted] of rules)
    expect(`${ownerOf({ ...rule, chain: 'ts-forward' })?.purpose?.remedy}`, rule.text).toContain(wanted)
})

test('a rule of Docker names the container that it guards', async () => {
  const container = { address: '10.0.0.2', bridge: 'docker0' }
  const rules = await listed({ table: 'raw', hook: 'prerouting', nftTable: 'docker-bridges' }, [
    ['-d 10.0.0.2 ! -i docker0 -j DROP', 'ip daddr 10.0.0.2 iifname != docker0 counter drop', container],
    ['-d 10.0.0.2 ! -i docker0 -p tcp --dport 80 -j DROP', 'ip daddr 10.0.0.2 iifname != { docker0 } drop', container],
    ['-d 10.0.0.0/24 ! -i docker0 -j DROP', 'ip daddr 10.0.0.2 iifname docker0 drop', null],
    ['-d 10.0.0.2 ! -i cni0 -j DROP', null, null],
    ['-d 10.0.0.2 ! -i docker0 -m ttl --ttl-lt 5 -j DROP', null, null],
  ])
  for (const [rule, wanted] of rules) expect(guardedContainer(rule), rule.text).toEqual(wanted)
})
