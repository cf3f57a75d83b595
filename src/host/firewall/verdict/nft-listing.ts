// The tables, chains and sets of nf_tables. nft lists all of them, those of iptables-nft included, but not the options of
// iptables' extensions: these rules are taken from iptables-save.

import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { parseToolJson } from '../../command.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import { parseIptablesRule } from './iptables-rule.ts'
import type { SavedChain } from './iptables-save.ts'
import type { NftExpression } from './nft-expression.ts'
import { type NftStatement, parseNftStatement, type TableScope } from './nft-statement.ts'
import { nftTerms } from './rule-terms.ts'
import type { BaseChain, ChainName, ParsedRule } from './ruleset.ts'

export interface NftListing {
  /** Output of `nft -j list ruleset`. */
  readonly json: string
  /** Output of `nft -a list ruleset`. */
  readonly text: string
}

interface InTable {
  readonly family: string
  readonly table: string
  readonly handle: number
}

interface NftChain extends InTable, Partial<Pick<BaseChain, 'hook' | 'type' | 'policy'>> {
  readonly name: string
  readonly prio?: number
}

interface NftRule extends InTable {
  readonly chain: string
  readonly expr: readonly NftStatement[]
  readonly comment?: string
}

interface NftSet extends InTable {
  readonly name: string
  readonly elem?: NftExpression[]
}

interface NftItem {
  readonly chain?: NftChain
  readonly rule?: NftRule
  readonly set?: NftSet
  readonly map?: NftSet
}

const FAMILIES: Readonly<Record<string, readonly IpFamily[]>> = { ip: ['ipv4'], ip6: ['ipv6'], arp: [] }

/**
 * Returns the base chains, whose rules lead to the other chains.
 * @param saved the chains of iptables-nft and ip6tables-nft
 * @throws SyntaxError
 */
export function nftChains({ json, text }: NftListing, saved: readonly SavedChain[] = []): BaseChain[] {
  const { nftables: items } = parseToolJson<{ nftables: readonly NftItem[] }>(json)
  const texts = readText(text)
  const ofIptables = new Map(
    saved.map((one) => [`${NETFILTER_NAMES[one.family]} ${one.name.table} ${one.name.chain}`, one]),
  )
  const chains = new Map<string, { chain: NftChain; listed: NftRule[]; rules: ParsedRule[] }>()
  const sets = new Map<string, NftExpression[]>()
  for (const { chain, map, set = map } of items) {
    if (chain) chains.set(idOf(chain, chain.name), { chain, listed: [], rules: [] })
    if (set && !texts.changingSets.has(idOf(set, set.name))) sets.set(idOf(set, set.name), set.elem ?? [])
  }
  for (const { rule } of items) if (rule) chains.get(idOf(rule, rule.chain))?.listed.push(rule)
  return [...chains].flatMap(([id, { chain, listed, rules }]): BaseChain[] => {
    const scope: TableScope = {
      rulesOf: (name) => chains.get(idOf(chain, name))?.rules,
      elementsOf: (name) => sets.get(idOf(chain, name)),
    }
    const table = `${chain.family} ${chain.table}`
    const same = ofIptables.get(id)?.lines.length === listed.length ? ofIptables.get(id) : undefined
    const name: ChainName = same?.name ?? { program: 'nft', table, chain: chain.name }
    for (const [index, { handle, expr, comment }] of listed.entries()) {
      const line = same?.lines[index]
      const ofLine = line === undefined ? undefined : parseIptablesRule(line, scope.rulesOf)
      const terms = ofLine?.terms ?? nftTerms(expr, comment)
      const statements =
        ofLine !== undefined && expr.some(({ xt }) => xt !== undefined)
          ? ofLine.statements
          : expr.flatMap((statement) => parseNftStatement(statement, scope))
      const text = line ?? texts.rules.get(idOf(chain, handle)) ?? JSON.stringify(expr)
      rules.push({ name: { ...name, ...terms, position: same ? index + 1 : handle, text }, statements })
    }
    if (chain.hook === undefined || texts.dormantTables.has(table)) return []
    const { family, type = 'filter', prio: priority = 0, policy = 'accept' } = chain
    const hook = family === 'bridge' ? `bridge-${chain.hook}` : chain.hook
    const devices = texts.devices.get(id) ?? null
    return [{ name, families: FAMILIES[family] ?? IP_FAMILIES, hook, devices, type, priority, policy, rules }]
  })
}

function idOf({ family, table }: InTable, name: string | number): string {
  return `${family} ${table} ${name}`
}

/** Reads the text of each rule, and what the JSON of nft 1.0 leaves out. Keys are those of {@link idOf}. */
function readText(listing: string) {
  const rules = new Map<string, string>()
  const devices = new Map<string, string[]>()
  const changingSets = new Set<string>()
  const dormantTables = new Set<string>()
  let table = ''
  let chain = ''
  for (const line of listing.split('\n')) {
    table = /^table (\S+ \S+) \{/.exec(line)?.[1] ?? table
    chain = /^\tchain (\S+) \{/.exec(line)?.[1] ?? chain
    const [, rule, handle] = /^\t\t+(.*) # handle (\d+)$/.exec(line) ?? []
    if (rule !== undefined) rules.set(`${table} ${handle}`, rule)
    const names = /^\t\ttype \w+ hook (?:in|e)gress (?:devices? )?(.*)priority /.exec(line)?.[1]
    if (names !== undefined) devices.set(`${table} ${chain}`, names.match(/[^\s"{},=]+/g) ?? [])
    for (const [, set] of line.matchAll(/\b(?:add|update|delete) @(\S+)/g)) changingSets.add(`${table} ${set}`)
    if (/^\tflags .*dormant/.test(line)) dormantTables.add(table)
  }
  return { rules, devices, changingSets, dormantTables }
}
