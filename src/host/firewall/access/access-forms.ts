// The access rules of one family for the table writer: where they are kept, and their forms for kernels that lack modules.
import type { IpFamily } from '../../../base/ip-family.ts'
import { tableName } from '../nftables.ts'
import type { OwnChains } from '../own-chains.ts'
import { NETFILTER_NAMES } from '../rules.ts'
import type { Forms, OwnRules } from '../table-writer.ts'
import { ACCESS_TABLE_BASE, instanceOfChain } from './access-names.ts'
import { type Abilities, type AccessPolicy, accessRules } from './access-rules.ts'
import { accessLines, WITH_FILTER, WITH_MANGLE } from './iptables-access.ts'
import { accessTableBody, WITH_NFT } from './nft-access.ts'

/** iptables-nft has every table. */
export function accessChains(isSelected: (instance: number) => boolean): OwnChains {
  const isOwn = (chain: string) => {
    const instance = instanceOfChain(chain)
    return instance !== null && isSelected(instance)
  }
  return { tables: { nft: ['mangle'], legacy: ['mangle', 'filter'] }, isOwn }
}

/**
 * nft comes first whatever `EnableNFTables` says. A drop is final in any table, so these rules need not share a table with
 * the host's firewall, and only nft looks peers up in a set.
 */
export function ownAccessRules(family: IpFamily, instance: number): OwnRules {
  const table = { family: NETFILTER_NAMES[family], name: tableName(family, ACCESS_TABLE_BASE + instance) }
  return { family, preferred: 'nftables', table, chains: accessChains((number) => number === instance) }
}

/** @param mayTrackConnections false on a host without connection tracking, which a rule would switch on at a cost for every packet */
export function accessForms(policy: AccessPolicy, instance: number, mayTrackConnections: boolean): Forms {
  return (program) =>
    CANDIDATES[program === 'nft' ? 'nftables' : program.variant].map((candidate) => () => {
      const abilities = { ...candidate, tracksConnections: candidate.tracksConnections && mayTrackConnections }
      const rules = accessRules(policy, abilities)
      return program === 'nft' ? accessTableBody(rules) : accessLines(rules, abilities, instance)
    })
}

/** Returns each choice of the optional abilities, those that lack the least important ones first. */
function withAndWithout(best: Abilities, optional: readonly (keyof Abilities)[]): Abilities[] {
  const choices = [best]
  for (const name of optional.toReversed()) choices.push(...choices.map((some) => ({ ...some, [name]: false })))
  return choices
}

const IN_MANGLE = withAndWithout(WITH_MANGLE, ['tracksConnections', 'looksUpRoutes', 'readsPayload'])
const CANDIDATES = {
  nftables: withAndWithout(WITH_NFT, ['tracksConnections', 'looksUpRoutes']),
  nft: IN_MANGLE,
  legacy: [...IN_MANGLE, ...withAndWithout(WITH_FILTER, ['tracksConnections', 'readsPayload'])],
}
