// Rules of iptables are parsed only when they matter, and the results are those of a complete parse.
import { readFileSync } from 'node:fs'
import { beforeEach, expect, test, vi } from 'vitest'
import { parseIptablesStatements, parseIptablesTerms } from '../../../../../src/host/firewall/verdict/iptables-rule.ts'
import { reachableRules } from '../../../../../src/host/firewall/verdict/reachable-rules.ts'
import { firewallVerdict } from '../../../../../src/host/firewall/verdict/verdict.ts'
import { savedRules } from '../../../../support/firewall/described-host.ts'
import { clusterIp, serviceRules } from '../../../../support/firewall/service-rules.ts'

vi.mock('../../../../../src/host/firewall/verdict/iptables-rule.ts', { spy: true })

const PACKET = {
  family: 'ipv4',
  direction: 'forward',
  protocol: 'tcp',
  state: 'new',
  source: '10.244.1.2',
  destinationPort: 80,
} as const

function withServices() {
  const listing = serviceRules({ services: 100, podNetwork: '10.244.0.0/16', endpoint: () => '10.244.2.9' })
  return savedRules('ipv4', listing.replace('*filter\n', '').replace('*nat', '*nat\n:PREROUTING ACCEPT'))
}

/** Returns the numbers of the Services of which a rule was parsed. */
function parsedServices(): string[] {
  const calls = [...vi.mocked(parseIptablesStatements).mock.calls, ...vi.mocked(parseIptablesTerms).mock.calls]
  return [...new Set(calls.flatMap(([text]) => /service-(\d+)/.exec(text)?.[1] ?? []))]
}

beforeEach(() => {
  vi.clearAllMocks()
})

test('a packet has only the rules of its own Service parsed', () => {
  const ruleset = withServices()
  expect(firewallVerdict(ruleset, { ...PACKET, destination: '10.244.2.2' }).kind).toBe('accepted')
  expect(parsedServices()).toEqual([])
  expect(firewallVerdict(ruleset, { ...PACKET, destination: clusterIp(42) }).kind).not.toBe('accepted')
  expect(parsedServices()).toEqual(['42'])
})

test('a search follows all jumps, and parses no rule that it does not want', () => {
  expect(reachableRules(withServices(), ({ actions = [] }) => actions.includes('dnat'))).toHaveLength(300)
  expect(parsedServices()).toEqual([])
})

test.each([
  ['192.0.2.1', 'dropped', 1],
  ['192.0.2.2', 'accepted', 2],
  ['192.0.2.3', 'accepted', 3],
  ['192.0.2.4', 'dropped', 4],
  ['192.0.2.5', 'accepted', 5],
  [undefined, 'unknown', 1],
])('among rules for single addresses, a packet to %s is %s by rule %i', (destination, kind, position) => {
  const rules = [
    '-d 192.0.2.1/32 -j DROP',
    '-d 192.0.2.2/32 -j ACCEPT',
    '-d 192.0.2.2/31 -j ACCEPT',
    '-d 192.0.2.4/32 -j DROP',
    '-j ACCEPT',
  ]
  const ruleset = savedRules('ipv4', ...rules.map((rule) => `-A FORWARD ${rule}`))
  expect(firewallVerdict(ruleset, { ...PACKET, destination })).toMatchObject({ kind, rule: { position } })
})

test('the outline of a rule agrees with its terms, also if its text is misleading', () => {
  const misleading = [
    '-m comment --comment "x -j OTHER y"',
    '-m comment --comment "x -j OTHER y" -j DROP',
    '-m comment --comment -j -g OTHER',
    '-j LOG --log-prefix "x -j OTHER"',
    '-j LOG --log-prefix -j --log-level 4',
    '-j CT --notrack',
  ]
  const rules = [
    ...reachableRules(savedRules('ipv4', ':OTHER -', ...misleading.map((rule) => `-A FORWARD ${rule}`))),
    ...reachableRules(savedRules('ipv4', readFileSync('test/golden/firewall/kube-proxy.v4', 'utf8'))),
  ]
  const outlined = rules.filter(({ outline }) => outline !== undefined)
  expect(outlined.length).toBeGreaterThan(20)
  for (const { outline, name } of outlined) {
    const { table, chain, actions, jumpTarget } = name
    expect(outline, name.text).toMatchObject({ table, chain, actions, jumpTarget })
  }
})
