// The names of the tables and chains that hold access rules, for the code that writes them and the tools that explain them.
import { memoizeByObject } from '../../../base/memoize.ts'
import { type HostRuleset, type ParsedRule, type RuleName, withStatements } from '../verdict/ruleset.ts'
import { ACCESS_CHAINS, type AccessChainName } from './access-rules.ts'

/**
 * With nft, the access rules of daemon N have the table of a daemon with the number 1000 + N, such as `flannel-ipv4-1001`.
 * Every release deletes the tables of daemons that do not run, so a rollback leaves no list of peers that nothing updates.
 */
export const ACCESS_TABLE_BASE = 1000

const NFT_TABLE = /^ip6? flannel-ipv[46]-1\d{3}$/
/** A further suffix marks the chains that list peers. */
const IPTABLES_CHAIN = /^FLANNEL-ACL(\d*)-([A-Z]+)(?:-\w+)?$/

export function iptablesChainName(name: AccessChainName, instance: number): string {
  return `FLANNEL-ACL${instance === 1 ? '' : instance}-${name.toUpperCase()}`
}

/** Returns the daemon whose access rules are in this chain of iptables; `null` for any other chain. */
export function instanceOfChain(chain: string): number | null {
  const number = IPTABLES_CHAIN.exec(chain)?.[1]
  return number === undefined ? null : Number(number || 1)
}

/** Returns `null` for a rule that is no access rule. */
export function accessChainOf({ table, chain }: Pick<RuleName, 'table' | 'chain'>): AccessChainName | null {
  const name = NFT_TABLE.test(table) ? chain : IPTABLES_CHAIN.exec(chain)?.[2]?.toLowerCase()
  return ACCESS_CHAINS.find((known) => known === name) ?? null
}

/** Returns the same ruleset if it has no access rules. */
export const withoutAccessRules = memoizeByObject((ruleset: HostRuleset): HostRuleset => {
  const isOurs = ({ name }: ParsedRule) => accessChainOf({ ...name, chain: name.jumpTarget ?? name.chain }) !== null
  if (!ruleset.chains.some(({ rules }) => rules.some(isOurs))) return ruleset
  // The positions of the other rules stay, because a remedy inserts its rule by them.
  const emptied = (rule: ParsedRule) => (isOurs(rule) ? withStatements(rule, []) : rule)
  const chains = ruleset.chains.map((chain) =>
    chain.rules.some(isOurs) ? { ...chain, rules: chain.rules.map(emptied) } : chain,
  )
  return { ...ruleset, chains }
})
