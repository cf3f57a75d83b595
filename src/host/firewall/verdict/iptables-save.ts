// The tables and chains in the output of iptables-save and ip6tables-save, of either variant.

import type { IpFamily } from '../../../base/ip-family.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import type { BaseChain, ChainName, ChainRules } from './ruleset.ts'
import { savedRules } from './saved-rule.ts'

export interface SavedChain {
  readonly name: ChainName
  readonly family: IpFamily
  /** `ACCEPT`, `DROP`, or `-` for a user-defined chain. */
  readonly policy: string
  /** Each rule without `-A CHAIN`. */
  readonly lines: string[]
}

/**
 * @param program the program that changes these rules: `iptables`, `ip6tables-legacy`, …
 * @param onlyTable for the output of `iptables -S`, which does not name its table
 */
export function parseIptablesSave(listing: string, program: string, family: IpFamily, onlyTable = ''): SavedChain[] {
  const all: SavedChain[] = []
  const ofTable = new Map<string, SavedChain>()
  let table = onlyTable
  for (const [, sign, chain = '', rest = ''] of listing.matchAll(/^(\*|:|-[ANP] )(\S+) ?([^\n]*)/gm)) {
    if (sign === '-A ') {
      ofTable.get(chain)?.lines.push(rest.trim())
    } else if (sign === '*') {
      table = chain
      ofTable.clear()
    } else {
      const saved = { name: { program, table, chain }, family, policy: rest.split(' ')[0] || '-', lines: [] }
      ofTable.set(chain, saved)
      all.push(saved)
    }
  }
  return all
}

/** NF_IP_PRI_* of linux/netfilter_ipv4.h. */
const PRIORITIES: Readonly<Record<string, number>> = { raw: -300, mangle: -150, filter: 0, security: 50 }

/** Returns the priority at which the kernel translates addresses in a hook. */
export function natPriority(hook: string): number {
  return hook === 'prerouting' || hook === 'output' ? -100 : 100
}

/** Returns the built-in chains of one listing, whose rules lead to the other chains. */
export function iptablesChains(saved: readonly SavedChain[]): BaseChain[] {
  const all = new Map<string, ChainRules>()
  for (const chain of saved) {
    const { table } = chain.name
    const parse = () => savedRules(chain, (target) => all.get(`${table} ${target}`))
    all.set(`${table} ${chain.name.chain}`, memoizeLast(parse))
  }
  return saved.flatMap(({ name, family, policy }): BaseChain[] => {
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
        rules: all.get(`${name.table} ${name.chain}`)!(),
      },
    ]
  })
}

function typeOf({ table, chain }: ChainName): BaseChain['type'] {
  if (table === 'nat') return 'nat'
  return table === 'mangle' && chain === 'OUTPUT' ? 'route' : 'filter'
}
