// The tables and chains in the output of iptables-save and ip6tables-save, of either variant.

import type { IpFamily } from '../../../base/ip-family.ts'
import { parseIptablesRule } from './iptables-rule.ts'
import type { BaseChain, ChainName, ParsedRule } from './ruleset.ts'

export interface SavedChain {
  readonly name: ChainName
  readonly family: IpFamily
  /** `ACCEPT`, `DROP`, or `-` for a user-defined chain. */
  readonly policy: string
  /** Each rule without `-A CHAIN`. */
  readonly lines: string[]
}

/** @param program the program that changes these rules: `iptables`, `ip6tables-legacy`, … */
export function parseIptablesSave(listing: string, program: string, family: IpFamily): SavedChain[] {
  const chains = new Map<string, SavedChain>()
  let table = ''
  for (const line of listing.split('\n')) {
    const [, sign, chain = '', rest = ''] = /^(\*|:|-A )(\S+) ?(.*)$/.exec(line) ?? []
    if (sign === '*') table = chain
    if (sign === '-A ') chains.get(`${table} ${chain}`)?.lines.push(rest.trim())
    if (sign !== ':') continue
    const [policy = '-'] = rest.split(' ')
    chains.set(`${table} ${chain}`, { name: { program, table, chain }, family, policy, lines: [] })
  }
  return [...chains.values()]
}

/** NF_IP_PRI_* of linux/netfilter_ipv4.h. */
const PRIORITIES: Readonly<Record<string, number>> = { raw: -300, mangle: -150, filter: 0, security: 50 }

/** Returns the priority at which the kernel translates addresses in a hook. */
export function natPriority(hook: string): number {
  return hook === 'prerouting' || hook === 'output' ? -100 : 100
}

/** Returns the built-in chains of one listing, whose rules lead to the other chains. */
export function iptablesChains(saved: readonly SavedChain[]): BaseChain[] {
  const all = new Map(saved.map(({ name }) => [`${name.table} ${name.chain}`, [] as ParsedRule[]]))
  return saved.flatMap(({ name, family, policy, lines }): BaseChain[] => {
    const rulesOf = (chain: string) => all.get(`${name.table} ${chain}`)
    const rules = rulesOf(name.chain)!
    for (const text of lines) {
      const { statements, terms } = parseIptablesRule(text, rulesOf)
      rules.push({ name: { ...name, ...terms, position: rules.length + 1, text }, statements })
    }
    if (policy === '-') return []
    const hook = name.chain.toLowerCase()
    const priority = PRIORITIES[name.table] ?? natPriority(hook)
    const type = typeOf(name)
    return [
      {
        name,
        families: [family],
        hook,
        devices: null,
        type,
        priority,
        policy: policy === 'DROP' ? 'drop' : 'accept',
        rules,
      },
    ]
  })
}

function typeOf({ table, chain }: ChainName): BaseChain['type'] {
  if (table === 'nat') return 'nat'
  return table === 'mangle' && chain === 'OUTPUT' ? 'route' : 'filter'
}
