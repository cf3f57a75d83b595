// From any listing to the right one in one step, with no rule of another program touched.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  type ChainListing,
  chainsOf,
  chainText,
  instancesInListing,
  planRepair,
  printedForm,
} from '../../../../src/host/firewall/iptables-text.ts'
import { forwardRules, masqueradeRules } from '../../../../src/host/firewall/rules.ts'
import { networkOf } from '../../../support/host/local-vtep.ts'

const CHAIN = chainsOf(1).masquerade
const networks = (network: string, subnet: string) => ({ ...networkOf(network, subnet), family: 'ipv4' as const })
const WANTED = chainText(masqueradeRules(networks('10.244.0.0/16', '10.244.1.0/24')), true)
const EARLIER = chainText(masqueradeRules(networks('10.1.0.0/16', '10.1.7.0/24')), false)
const OTHER_PROGRAMS = [
  '-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE',
  '-A POSTROUTING -m comment --comment "kubernetes postrouting rules" -j KUBE-POSTROUTING',
  '-A POSTROUTING -j FLANNEL-POSTRTG-MINE',
]
/** What the first versions of flannel wrote, into the hook and without a comment. */
const OLDEST = [
  '-A POSTROUTING -s 10.244.0.0/16 -d 10.244.1.0/24 -j RETURN',
  '-A POSTROUTING -s 10.244.0.0/16 ! -d 224.0.0.0/4 -j MASQUERADE',
  '-A POSTROUTING ! -s 10.244.0.0/16 -d 10.244.0.0/16 -j MASQUERADE',
]
const inHook = (line: string) => line.replace(CHAIN.name, CHAIN.hook)

/** What iptables-restore --noflush makes of the lines. Throws where it would refuse. */
function restored({ hook, chain }: ChainListing, lines: readonly string[]): ChainListing {
  const after = { hook: [...hook], chain: chain === null ? null : [...chain] }
  for (const line of lines) {
    if (line === `:${CHAIN.name} - [0:0]`) after.chain = []
    else if (line === `-X ${CHAIN.name}`) {
      if (after.hook.some((rule) => rule.endsWith(` -j ${CHAIN.name}`))) throw new Error('chain in use')
      after.chain = null
    } else if (line.startsWith(`-A ${CHAIN.name} `)) after.chain!.push(line)
    else if (line.startsWith('-A ')) after.hook.push(line)
    else {
      const at = after.hook.indexOf(line.replace(/^-D/, '-A'))
      if (at < 0) throw new Error(`no such rule: ${line}`)
      after.hook.splice(at, 1)
    }
  }
  return after
}

const misplaced = [...EARLIER.rules, ...WANTED.rules].map(inHook)
const anyListing = fc.record<ChainListing>({
  hook: fc
    .array(fc.constantFrom<string | string[]>(WANTED.jump, ...OTHER_PROGRAMS, OLDEST, ...misplaced), { maxLength: 8 })
    .map((lines) => lines.flat()),
  chain: fc.option(
    fc.oneof(
      fc.constant([...WANTED.rules]),
      fc.shuffledSubarray([...WANTED.rules, ...EARLIER.rules, `-A ${CHAIN.name} -j ACCEPT`]),
    ),
  ),
})
const rulesOfOtherPrograms = ({ hook }: ChainListing) => hook.filter((line) => OTHER_PROGRAMS.includes(line))

test('one step repairs any listing, a second finds nothing, and rules of other programs stay in their order', () => {
  fc.assert(
    fc.property(anyListing, (present) => {
      const after = restored(present, planRepair(CHAIN, WANTED, present).lines)
      expect(after.chain).toEqual(WANTED.rules)
      expect(after.hook.filter((line) => !OTHER_PROGRAMS.includes(line))).toEqual([WANTED.jump])
      expect(rulesOfOtherPrograms(after)).toEqual(rulesOfOtherPrograms(present))
      expect(planRepair(CHAIN, WANTED, after)).toEqual({ faults: [], lines: [] })
    }),
  )
})

test('a removal deletes the rules with our name, and a second one finds nothing', () => {
  fc.assert(
    fc.property(anyListing, (present) => {
      // Without wanted rules, rules without a comment look like those of other programs.
      const named = { ...present, hook: present.hook.filter((line) => !OLDEST.includes(line)) }
      const after = restored(named, planRepair(CHAIN, null, named).lines)
      expect(after).toEqual({ hook: rulesOfOtherPrograms(named), chain: null })
      expect(planRepair(CHAIN, null, after)).toEqual({ faults: [], lines: [] })
    }),
  )
})

test.each([
  ['masquerade', WANTED, OLDEST.slice(0, 2)],
  [
    'forward',
    chainText(forwardRules(networks('10.244.0.0/16', '10.244.1.0/24')), false),
    ['-A FORWARD -s 10.244.0.0/16 -j ACCEPT', '-A FORWARD -d 10.244.0.0/16 -j ACCEPT'],
  ],
] as const)('rules of the operator that equal our %s rules stay', (name, wanted, rules) => {
  const present = { hook: [...rules, wanted.jump], chain: wanted.rules }
  expect(planRepair(chainsOf(1)[name], wanted, present)).toEqual({ faults: [], lines: [] })
})

test('a rule that iptables prints differently is accepted in that form, until it changes', () => {
  const other = (line: string) => line.replace('0x4000/0x4000', '0x4000/0x00004000')
  const before = { hook: OTHER_PROGRAMS, chain: null }
  const written = restored(before, planRepair(CHAIN, WANTED, before).lines)
  const present = { hook: written.hook, chain: written.chain!.map(other) }
  expect(planRepair(CHAIN, WANTED, present).faults).toHaveLength(1)
  const printed = printedForm(CHAIN, WANTED, present)
  expect(planRepair(CHAIN, WANTED, present, printed)).toEqual({ faults: [], lines: [] })
  const changed = { ...present, chain: present.chain.toReversed() }
  expect(planRepair(CHAIN, WANTED, changed, printed).faults).toHaveLength(1)
  expect(printedForm(CHAIN, WANTED, { ...present, chain: present.chain.slice(1) })).toBeNull()
})

describe('a fault is reported', () => {
  const differs = 'rules of FLANNEL-POSTRTG are missing, changed or out of order'
  const right: ChainListing = { hook: [...OTHER_PROGRAMS, WANTED.jump], chain: WANTED.rules }
  test.each<[string, ChainListing, string]>([
    ['no chain', { hook: [], chain: null }, 'chain FLANNEL-POSTRTG is missing'],
    ['a rule too few', { ...right, chain: WANTED.rules.slice(1) }, differs],
    ['two rules swapped', { ...right, chain: WANTED.rules.toReversed() }, differs],
    ['no jump', { ...right, hook: OTHER_PROGRAMS }, 'POSTROUTING does not lead to FLANNEL-POSTRTG'],
    ['two jumps', { ...right, hook: [WANTED.jump, ...right.hook] }, 'POSTROUTING has 1 left-over rules of ours'],
  ])('%s', (_, present, fault) => {
    expect(planRepair(CHAIN, WANTED, present).faults).toContain(fault)
  })

  test('none where all is right', () => {
    expect(planRepair(CHAIN, WANTED, right)).toEqual({ faults: [], lines: [] })
  })
})

describe('several daemons on one host', () => {
  const SECOND = chainsOf(2)
  const OTHERS = chainText(masqueradeRules(networks('10.77.0.0/16', '10.77.1.0/24')), true, SECOND)
  const hook = [WANTED.jump, OTHERS.jump]

  test.each([
    ['first', CHAIN, WANTED],
    ['second', SECOND.masquerade, OTHERS],
  ] as const)('the %s one ignores the rules of the other, and removes only its own', (_, chain, text) => {
    expect(planRepair(chain, text, { hook, chain: text.rules })).toEqual({ faults: [], lines: [] })
    const { lines } = planRepair(chain, null, { hook, chain: text.rules })
    expect(lines).toEqual([`:${chain.name} - [0:0]`, text.jump.replace('-A', '-D'), `-X ${chain.name}`])
  })

  test('are recognised by the names of their chains; the first one has flannel’s', () => {
    const chains = [CHAIN, SECOND.forward, chainsOf(12).masquerade].map(({ name }) => `-N ${name}`)
    const listing = ['-P FORWARD ACCEPT', ...chains, '-N FLANNEL-FWD-MINE', '-A FORWARD -j FLANNEL-FWD-7']
    expect(instancesInListing(listing.join('\n'))).toEqual([1, 2, 12])
  })

  test('the first one is also recognised by a rule with its comment, which early versions of flannel wrote without a chain', () => {
    const rule = (comment: string) => `-A FORWARD -s 10.244.0.0/16 -m comment --comment "${comment}" -j ACCEPT\n`
    expect(instancesInListing(rule('flanneld forward'))).toEqual([1])
    expect(instancesInListing(rule('kubernetes forwarding rules'))).toEqual([])
  })
})
