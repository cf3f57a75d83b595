// The tables, chains and sets of nf_tables. nft lists all of them, those of iptables-nft included, but not the options of
// iptables' extensions: these rules are taken from iptables-save.

import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { parseToolJson } from '../../command.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import type { SavedChain } from './iptables-save.ts'
import type { NftExpression } from './nft-expression.ts'
import { type NftStatement, parseNftStatement, type TableScope } from './nft-statement.ts'
import { nftTerms } from './rule-terms.ts'
import { always, type BaseChain, type ChainName, type ChainRules, type ParsedRule } from './ruleset.ts'
import { savedRules } from './saved-rule.ts'

export interface NftListing {
  /** Output of `nft -j list`. */
  readonly json: string
  /** Output of `nft -a list`. */
  readonly text: string
}

interface InTable {
  readonly family: string
  readonly table: string
}

interface NftChain extends InTable, Partial<Pick<BaseChain, 'hook' | 'type' | 'policy'>> {
  readonly name: string
  readonly prio?: number
}

interface NftRule extends InTable {
  readonly chain: string
  readonly handle: number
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
 * @param listings of the whole ruleset, or of some tables and chains
 * @param saved the chains of iptables-nft and ip6tables-nft
 * @throws SyntaxError
 */
export function nftChains(listings: readonly NftListing[], saved: readonly SavedChain[] = []): BaseChain[] {
  const items = listings.flatMap(itemsOf)
  const texts = readText(listings.map(({ text }) => text).join('\n'))
  const listed = new Map<string, { chain: NftChain; rules: NftRule[] }>()
  const sets = new Map<string, NftExpression[]>()
  for (const { chain, map, set = map } of items) {
    if (chain) listed.set(idOf(chain, chain.name), { chain, rules: [] })
    if (set && !texts.changingSets.has(idOf(set, set.name))) sets.set(idOf(set, set.name), set.elem ?? [])
  }
  for (const { rule } of items) if (rule) listed.get(idOf(rule, rule.chain))?.rules.push(rule)

  const chains = new Map<string, ChainRules>()
  const scopeOf = (table: InTable): TableScope => ({
    rulesOf: (name) => chains.get(idOf(table, name)),
    elementsOf: (name) => sets.get(idOf(table, name)),
  })
  const ofIptables = new Map<string, SavedChain>()
  for (const one of saved) {
    const table = { family: NETFILTER_NAMES[one.family], table: one.name.table }
    const id = idOf(table, one.name.chain)
    ofIptables.set(id, one)
    chains.set(
      id,
      memoizeLast(() => savedRules(one, scopeOf(table).rulesOf)),
    )
  }
  for (const [id, { chain, rules }] of listed) {
    if (ofIptables.get(id)?.lines.length !== rules.length) ofIptables.delete(id)
    chains.set(
      id,
      memoizeLast(() => listedRules(rules, ofIptables.get(id), scopeOf(chain), texts.rules)),
    )
    for (const target of rules.flatMap(jumpTargetOf)) {
      if (!chains.has(idOf(chain, target))) chains.set(idOf(chain, target), unlistedChain(chain, target))
    }
  }
  return [...listed].flatMap(([id, { chain }]): BaseChain[] => {
    if (chain.hook === undefined || texts.dormantTables.has(`${chain.family} ${chain.table}`)) return []
    const { family, type = 'filter', prio: priority = 0, policy = 'accept' } = chain
    const name = ofIptables.get(id)?.name ?? nftName(chain, chain.name)
    const hook = family === 'bridge' ? `bridge-${chain.hook}` : chain.hook
    const devices = texts.devices.get(id) ?? null
    const rules = chains.get(id)!()
    return [{ name, families: FAMILIES[family] ?? IP_FAMILIES, hook, devices, type, priority, policy, rules }]
  })
}

/** Returns the chains to which the listed rules lead directly. @throws SyntaxError */
export function jumpTargetsIn(listing: NftListing): string[] {
  return itemsOf(listing).flatMap(({ rule }) => (rule ? jumpTargetOf(rule) : []))
}

function itemsOf({ json }: NftListing): readonly NftItem[] {
  return parseToolJson<{ nftables: readonly NftItem[] }>(json).nftables
}

function jumpTargetOf({ expr }: NftRule): string[] {
  const target = (expr.at(-1)?.jump ?? expr.at(-1)?.goto)?.target
  return target === undefined ? [] : [target]
}

/** @param same the chain as iptables lists it */
function listedRules(
  rules: readonly NftRule[],
  same: SavedChain | undefined,
  scope: TableScope,
  texts: ReadonlyMap<string, string>,
): ParsedRule[] {
  const ofLines = same && savedRules(same, scope.rulesOf)
  return rules.map((rule, index) => {
    const { chain, handle, expr, comment } = rule
    const ofLine = ofLines?.[index]
    if (ofLine !== undefined && expr.some(({ xt }) => xt !== undefined)) return ofLine
    const statements = expr.flatMap((statement) => parseNftStatement(statement, scope))
    if (ofLine !== undefined) return { name: ofLine.name, statements }
    const text = texts.get(idOf(rule, handle)) ?? JSON.stringify(expr)
    return { name: { ...nftName(rule, chain), position: handle, text, ...nftTerms(expr, comment) }, statements }
  })
}

/** A chain of a large table that was not listed may do anything. NAT is taken to leave the packets of the overlay alone. */
function unlistedChain(caller: NftChain, chain: string): ChainRules {
  const name = { ...nftName(caller, chain), position: null, text: 'too many rules to list' }
  const rules = caller.type === 'nat' ? [] : [{ name, statements: [always('unknown')] }]
  return () => rules
}

function nftName({ family, table }: InTable, chain: string): ChainName {
  return { program: 'nft', table: `${family} ${table}`, chain }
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
