// Lists the rules of nf_tables. A small ruleset is listed at once. Beside a large table, each table is listed by itself:
//
// - A tool needs every rule. iptables lists a large table of its own six times as fast as nft does, so nft lists only its base
//   chains, which is where another program would have added a rule of nft.
// - A service must not need memory for the rules of other programs. It lists the base chains of a large table, and follows
//   their jumps until it has `MAX_RULES` rules. It does not follow those of NAT, where kube-proxy has its Services.
import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { attempt, type InNamespace } from '../../command.ts'
import { isHeldCopy } from '../held-table-name.ts'
import { MAX_RULES, readTableSizes, type SizedTable } from '../large-tables.ts'
import { lacksNfTables, programFailure, runProgram } from '../program-failure.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import type { SavedChain } from './iptables-save.ts'
import { listWithIptables, type Reading, saveNfTables } from './list-iptables.ts'
import { jumpTargetsIn, type NftListing, nftChains } from './nft-listing.ts'
import type { BaseChain } from './ruleset.ts'

interface Listed {
  readonly listing?: NftListing | undefined
  readonly saved?: readonly SavedChain[]
}

const IPTABLES_TABLES = ['filter', 'nat', 'mangle', 'raw', 'security']
/** nft parses its arguments again, and has no quotes for a name. Another program can choose any, such as `a; flush ruleset`. */
const PLAIN_NAME = /^[a-z_][\w./-]*$/i
/** Each chain takes three programs, so it counts as this many rules more. */
const CHAIN_COST = 25

/** @throws FlanneletteError `host-command`, `not-permitted` */
export async function readNfTables(reading: Reading): Promise<BaseChain[]> {
  const tables = (await readTableSizes(reading.where, ({ name }) => !isHeldCopy(name))) ?? []
  const parts: Listed[] = []
  if (tables.some(isLarge) && tables.every(({ name }) => PLAIN_NAME.test(name))) {
    for (const table of tables.filter(({ isDormant }) => !isDormant)) parts.push(...(await listTable(table, reading)))
  } else {
    parts.push(await listRuleset(reading.where))
  }
  try {
    return nftChains(
      parts.flatMap(({ listing }) => listing ?? []),
      parts.flatMap(({ saved }) => saved ?? []),
    ).filter(({ name }) => !isHeldCopy(name.table))
  } catch {
    const result = { exitCode: 0, stdout: '', stderr: 'its output is not a complete ruleset' }
    throw programFailure(['nft', '--json', 'list', 'ruleset'], result)
  }
}

function isLarge({ hasManyRules, hasLargeSets }: SizedTable): boolean {
  return hasManyRules || hasLargeSets
}

async function listRuleset(where: InNamespace): Promise<Listed> {
  const text = await listAsText(['ruleset'], where)
  if (!text.includes(' hook ')) return {}
  const hasIptables = (family: IpFamily) =>
    new RegExp(`^table ${NETFILTER_NAMES[family]} (${IPTABLES_TABLES.join('|')}) `, 'm').test(text)
  const [json, saved] = await Promise.all([
    listAsJson(['ruleset'], where),
    saveNfTables(IP_FAMILIES.filter(hasIptables), where),
  ])
  return { listing: { json, text }, saved: saved.flat() }
}

async function listTable(table: SizedTable, reading: Reading): Promise<Listed[]> {
  if (reading.isBounded && isLarge(table)) return listChainsWithinLimit(table, reading)
  const saved = await savedChainsOf(table, reading)
  const isSavedEnough = table.hasManyRules && saved.length > 0
  const baseChains = isSavedEnough ? table.chains().map(({ name }) => name) : []
  const listings = await Promise.all(
    isSavedEnough && baseChains.every((name) => PLAIN_NAME.test(name))
      ? baseChains.map((name) => listWithNft(table, name))
      : [listWithNft(table)],
  )
  return [{ saved }, ...listings.map((listing) => ({ listing }))]
}

async function listChainsWithinLimit(table: SizedTable, reading: Reading): Promise<Listed[]> {
  const parts: Listed[] = []
  const typeByChain = new Map(table.chains().map(({ name, type }) => [name, type]))
  let budget = MAX_RULES
  for (const [chain, type] of typeByChain) {
    const cost = table.countRules(chain) + CHAIN_COST
    // nft 1.0.6 loads all sets of a table to list one chain.
    if (cost > budget || table.hasLargeSets || !PLAIN_NAME.test(chain)) {
      if (type === 'filter' || type === 'route') reading.onTooLarge(`${table.family} ${table.name}`)
      continue
    }
    budget -= cost
    const listing = await listWithNft(table, chain)
    parts.push({ listing, saved: await savedChainsOf(table, reading, chain) })
    if (type === 'nat') continue
    for (const target of jumpTargetsIn(listing)) if (!typeByChain.has(target)) typeByChain.set(target, '')
  }
  return parts
}

/** Resolves with no chain unless iptables can list the table. */
async function savedChainsOf({ family, name }: SizedTable, reading: Reading, chain?: string): Promise<SavedChain[]> {
  const ipFamily = IP_FAMILIES.find((each) => NETFILTER_NAMES[each] === family)
  if (ipFamily === undefined || !IPTABLES_TABLES.includes(name)) return []
  return listWithIptables(reading, ipFamily, name, chain).catch(() => [])
}

async function listWithNft({ family, name }: SizedTable, chain?: string): Promise<NftListing> {
  const object = chain === undefined ? ['table', family, name] : ['chain', family, name, chain]
  const [text, json] = await Promise.all([listAsText(object, {}), listAsJson(object, {})])
  return { text, json }
}

function listAsJson(object: readonly string[], where: InNamespace): Promise<string> {
  return runProgram(['nft', '--json', 'list', ...object], where)
}

async function listAsText(object: readonly string[], where: InNamespace): Promise<string> {
  let argv = ['nft', '--handle', '--stateless', '--terse', 'list', ...object]
  let result = await attempt(argv, where)
  // An old nft lacks this option, which only leaves out the elements of sets.
  if (/unrecognized option .--terse/.test(result.stderr)) {
    argv = argv.filter((word) => word !== '--terse')
    result = await attempt(argv, where)
  }
  if (lacksNfTables(result.stderr)) return ''
  // nft exits with 0 after it has left out an expression that it does not know.
  if (result.exitCode !== 0 || /\bError: /.test(result.stderr)) throw programFailure(argv, result)
  return result.stdout
}
