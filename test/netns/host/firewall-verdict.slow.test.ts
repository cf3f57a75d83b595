// The firewall verdict against real packets: under the rules of common programs, special cases, and a few random sets.
// @module-tag firewall
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { describeRule } from '../../../src/host/firewall/verdict/ruleset.ts'
import { packetOn } from '../../support/firewall/firewall-host.ts'
import { compareRandomRules, provenVerdicts, readyHost } from '../../support/firewall/kernel-comparison.ts'

/** Returns a function that judges datagrams from a peer, to a peer, and from a pod under the rules of a program. */
async function judgeOn(family: IpFamily) {
  const host = await readyHost(family)
  let sourcePort = 40_000
  return async (program: string, text: string) => {
    const courses = ['from a peer', 'to a peer', 'from a pod'] as const
    const packets = courses.map((course) => packetOn(course, family, { sourcePort: sourcePort++ }))
    const verdicts = await provenVerdicts(host, [{ program, text }], packets)
    return verdicts.map((one) =>
      one.kind === 'accepted' || one.kind === 'unread' ? one.kind : `${one.kind}: ${describeRule(one.rule)}`,
    )
  }
}

const golden = (name: string) => readFileSync(`test/golden/firewall/${name}`, 'utf8')
const droppedBy = (pattern: string) => expect.stringMatching(`^dropped: .*${pattern}`)

test.each([
  ['ipv4', 'iptables', 'ufw.v4'],
  ['ipv6', 'ip6tables', 'ufw.v6'],
] as const)('names the deciding rule of firewalld and ufw for %s', async (family, program, ufw) => {
  const judge = await judgeOn(family)
  expect(await judge('nft', golden('firewalld.nft'))).toEqual([
    droppedBy('nft inet firewalld filter_IN_public handle \\d+ .reject with'),
    'accepted',
    droppedBy('filter_FWD_public'),
  ])
  for (const variant of ['nft', 'legacy']) {
    expect(await judge(`${program}-${variant}`, golden(ufw))).toEqual([
      droppedBy('INPUT .policy drop'),
      'accepted',
      droppedBy('FORWARD .policy drop'),
    ])
  }
})

test.each(['iptables-nft', 'iptables-legacy'])(
  'names the deciding rule of a cloud image, Docker and kube-proxy in %s',
  async (program) => {
    const judge = await judgeOn('ipv4')
    expect(await judge(program, golden('cloud-image.v4'))).toEqual([
      droppedBy('INPUT rule 6 .-j REJECT'),
      'accepted',
      droppedBy('FORWARD rule 1'),
    ])
    expect(await judge(program, golden('docker-kube-proxy.v4'))).toEqual([
      'accepted',
      'accepted',
      droppedBy('policy drop'),
    ])
  },
)

test('reads dormant tables, maps, changing sets, and native rules in the tables of iptables', async () => {
  const judge = await judgeOn('ipv4')
  const input = (rules: string, name = 'c') => `chain ${name} { type filter hook input priority 0; ${rules}; }`
  const map =
    'map m { type ipv4_addr . inet_proto . inet_service : verdict; elements = { 192.0.2.1 . udp . 8472 : goto d }; }'
  for (const [table, body, kind] of [
    ['inet t', `flags dormant; ${input('drop')}`, 'accepted'],
    ['ip filter', input('drop'), 'dropped'],
    ['ip filter', input('udp dport { 1, 8472 } ct state new reject', 'INPUT'), 'dropped'],
    ['ip t', `chain d { drop; }; ${map}; ${input('ip daddr . meta l4proto . th dport vmap @m')}`, 'dropped'],
    ['ip t', input('ip saddr vmap { 192.0.2.9 : accept, * : drop }'), 'dropped'],
    [
      'ip t',
      `set s { type ipv4_addr; flags dynamic; }; ${input('ip saddr @s drop; tcp dport 22 add @s { ip saddr }')}`,
      'unknown',
    ],
    [
      'inet t',
      input('meta nfproto ipv6 reject; ip6 saddr != ::1 drop; meta nfproto ipv6 udp dport 8472 drop'),
      'accepted',
    ],
    ['inet t', input('meta l4proto tcp reject with tcp reset; tcp dport != 22 drop'), 'accepted'],
  ] as const) {
    const [verdict] = await judge('nft', `table ${table} { ${body}; }`)
    expect(verdict, body).toMatch(new RegExp(`^${kind}`))
  }
})

test.each(['ipv4', 'ipv6'] as const)('no real %s packet contradicts its verdict under random rules', async (family) => {
  const { lost, arrived, packets } = await compareRandomRules(family, 15, family === 'ipv4' ? 44 : 66)
  expect(Math.min(lost, arrived) / packets).toBeGreaterThan(0.2)
})
