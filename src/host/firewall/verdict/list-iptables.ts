// Lists rules with the programs of iptables, of either variant. Listing creates no table.
import { existsSync, readFileSync } from 'node:fs'
import type { IpFamily } from '../../../base/ip-family.ts'
import { memoizeByObject, memoizeLast } from '../../../base/memoize.ts'
import { attempt, type InNamespace, run } from '../../command.ts'
import { Iptables, type IptablesVariant } from '../iptables.ts'
import { MAX_RULES } from '../large-tables.ts'
import { programFailure, runProgram } from '../program-failure.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import { parseIptablesSave, type SavedChain } from './iptables-save.ts'

export interface Reading {
  readonly where: InNamespace
  /** True for a service, whose memory must not depend on the rules of other programs. */
  readonly isBounded: boolean
  /** Called with a table whose filters a bounded reading leaves out. */
  readonly onTooLarge: (table: string) => void
}

const MAX_LISTING_CHARACTERS = 200 * MAX_RULES

/** Without iptables-save, nft still lists these rules, and their extensions are unknown matches. */
export function saveNfTables(families: readonly IpFamily[], where: InNamespace): Promise<SavedChain[][]> {
  return Promise.all(families.map((family) => save(family, 'nft', where).catch(() => [])))
}

/** Lists one table or chain of iptables-nft, for which iptables-save would read all tables. @throws FlanneletteError */
export async function listWithIptables(
  reading: Reading,
  family: IpFamily,
  table: string,
  chain?: string,
): Promise<SavedChain[]> {
  const program = await nftProgramsOf(reading)[family]()
  const listing = await runProgram([program, '-t', table, '-S', ...(chain === undefined ? [] : [chain])])
  return parseIptablesSave(listing, program, family, table)
}

/** @throws FlanneletteError `host-command`, `not-permitted` */
export async function saveLegacyTables(family: IpFamily, reading: Reading): Promise<SavedChain[]> {
  const { where } = reading
  const names = `/proc/thread-self/net/${NETFILTER_NAMES[family]}_tables_names`
  if (!existsSync(names)) return []
  const tables = where.namespace === undefined ? readFileSync(names, 'latin1') : await run(['cat', names], where)
  if (tables === '') return []
  if (reading.isBounded) return saveSmallTables(family, tables.trim().split('\n'), reading)
  const saved = await save(family, 'legacy', where)
  if (saved.length > 0) return saved
  const stderr = 'it lists no table, although the kernel has legacy tables'
  throw programFailure([`${NETFILTER_NAMES[family]}tables-legacy-save`], { exitCode: 0, stdout: '', stderr })
}

/**
 * The legacy variant loads only whole tables, and its table `nat` cannot drop a packet. Unlike iptables-save, `-S` waits for the
 * lock, so two programs of a service never hold a large table at the same time.
 */
async function saveSmallTables(family: IpFamily, tables: readonly string[], reading: Reading): Promise<SavedChain[]> {
  const program = await programOfVariant(family, 'legacy')
  const saved: SavedChain[] = []
  for (const table of tables) {
    const argv = [program, '-w', '-t', table, '-S']
    const result = await attempt(argv, { maxOutput: MAX_LISTING_CHARACTERS })
    const isTooLarge = result.stdout.length > MAX_LISTING_CHARACTERS
    if (isTooLarge && table !== 'nat') reading.onTooLarge(`${table} of ${program}`)
    if (isTooLarge) continue
    if (result.exitCode !== 0) throw programFailure(argv, result)
    saved.push(...parseIptablesSave(result.stdout, program, family, table))
  }
  return saved
}

async function save(family: IpFamily, variant: IptablesVariant, where: InNamespace): Promise<SavedChain[]> {
  const program = await programOfVariant(family, variant)
  return parseIptablesSave(await runProgram([`${program}-save`], where), program, family)
}

/** A reading lists many tables and chains, and asks for the variant once. */
const nftProgramsOf = memoizeByObject((_: Reading) => ({
  ipv4: memoizeLast(() => programOfVariant('ipv4', 'nft')),
  ipv6: memoizeLast(() => programOfVariant('ipv6', 'nft')),
}))

/** Resolves with `iptables` if that is the wanted variant, else with `iptables-nft` or `iptables-legacy`. */
async function programOfVariant(family: IpFamily, variant: IptablesVariant): Promise<string> {
  const plain = new Iptables(family, {})
  return (await plain.variant().catch(() => null)) === variant ? plain.program : `${plain.program}-${variant}`
}
