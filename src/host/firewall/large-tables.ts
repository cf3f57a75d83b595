// Tells the tables of nf_tables that can be listed as a whole from those that cost too much time and memory for that.

import { orNull } from '../../base/or-null.ts'
import type { InNamespace } from '../command.ts'
import { nativeCode } from '../native-code.ts'
import type { NftChainHead, NftTable } from './nft-census.native.ts'

/** nft lists this many rules, or this many elements of sets, in about 15 MiB. */
export const MAX_RULES = 1000
const MAX_ELEMENTS = 5000

export interface SizedTable extends NftTable {
  readonly hasManyRules: boolean
  readonly hasLargeSets: boolean
  /** Returns the base chains, and the chains whose names begin with `prefix`. @throws Error with the errno */
  chains(prefix?: string): NftChainHead[]
  /** Counts no further than just beyond {@link MAX_RULES}. @throws Error with the errno */
  countRules(chain: string): number
}

/**
 * Resolves with the tables that `isWanted` selects. Resolves with `null` if the kernel cannot be asked: in another namespace,
 * without the right, or without koffi. The caller then lists whole tables.
 */
export async function readTableSizes(
  where: InNamespace,
  isWanted: (table: NftTable) => boolean = () => true,
): Promise<SizedTable[] | null> {
  if (where.namespace !== undefined) return null
  const census = await nativeCode.use(() => import('./nft-census.native.ts')).catch(() => null)
  if (census === null) return null
  const sized = (table: NftTable): SizedTable => ({
    ...table,
    hasManyRules: census.countRules(table, MAX_RULES) > MAX_RULES,
    hasLargeSets: census.countElements(table, MAX_ELEMENTS) > MAX_ELEMENTS,
    chains: (prefix) => census.listChains(table, prefix),
    countRules: (chain) => census.countRules(table, MAX_RULES, chain),
  })
  return orNull(() => census.listTables().filter(isWanted).map(sized))
}
