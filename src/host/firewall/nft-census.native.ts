// What nf_tables holds, without its rules (linux/netfilter/nf_tables.h). nft needs about 10 kB for each rule that it lists, and
// kube-proxy writes tens of thousands. So the kernel is asked first which tables are large.
import { askKernel, attribute, countAttributes, NETLINK_NETFILTER, textAttribute } from '../netlink.native.ts'

/** The high byte of a message type is NFNL_SUBSYS_NFTABLES. */
export const GET = { table: 0x0a01, chain: 0x0a04, rule: 0x0a07, set: 0x0a0a, element: 0x0a0d } as const
const NFTA_TABLE = { name: 1, flags: 2 } as const
const NFTA_CHAIN = { table: 1, name: 3, hook: 4, type: 7 } as const
const NFTA_RULE = { table: 1, chain: 2 } as const
const NFTA_SET = { table: 1, name: 2 } as const
const NFTA_ELEMENTS = { table: 1, set: 2, list: 3 } as const
const NFT_TABLE_F_DORMANT = 1
/** NFPROTO_*, by their names in nft(8). */
const FAMILIES = { inet: 1, ip: 2, arp: 3, netdev: 5, bridge: 7, ip6: 10 } as const

export interface NftTable {
  readonly family: keyof typeof FAMILIES
  readonly name: string
  readonly isDormant: boolean
}

export interface NftChainHead {
  readonly name: string
  /** `filter`, `nat` or `route` for a base chain; otherwise empty. */
  readonly type: string
}

/** `struct nfgenmsg` */
export function familyHeader(family: NftTable['family']): Uint8Array {
  return Uint8Array.of(FAMILIES[family], 0, 0, 0)
}

export function dump(type: number, family: NftTable['family'], attributes: Readonly<Record<number, string>> = {}) {
  return askKernel({ protocol: NETLINK_NETFILTER, type, header: familyHeader(family), attributes })
}

/** @throws Error without CAP_NET_ADMIN or nf_tables, as all functions here do */
export function listTables(): NftTable[] {
  return (Object.keys(FAMILIES) as NftTable['family'][]).flatMap((family) =>
    Array.from(dump(GET.table, family), ({ attributes }) => ({
      family,
      name: textAttribute(attributes, NFTA_TABLE.name),
      isDormant: ((attribute(attributes, NFTA_TABLE.flags)?.readUInt32BE() ?? 0) & NFT_TABLE_F_DORMANT) !== 0,
    })),
  )
}

/** Returns the base chains, and the other chains whose names begin with `prefix`. */
export function listChains(table: NftTable, prefix?: string): NftChainHead[] {
  const chains: NftChainHead[] = []
  // The kernel does not select chains by their table.
  for (const { attributes } of dump(GET.chain, table.family)) {
    const type = attribute(attributes, NFTA_CHAIN.hook) ? textAttribute(attributes, NFTA_CHAIN.type) : ''
    if (type === '' && prefix === undefined) continue
    const name = textAttribute(attributes, NFTA_CHAIN.name)
    const isWanted = type !== '' || name.startsWith(prefix!)
    if (isWanted && textAttribute(attributes, NFTA_CHAIN.table) === table.name) chains.push({ name, type })
  }
  return chains
}

/** Counts the rules of a table or of one of its chains, and stops once they exceed `limit`. */
export function countRules(table: NftTable, limit: number, chain?: string): number {
  const selection = { [NFTA_RULE.table]: table.name, ...(chain !== undefined && { [NFTA_RULE.chain]: chain }) }
  let count = 0
  for (const _ of dump(GET.rule, table.family, selection)) if (++count > limit) break
  return count
}

/** Counts the elements of all sets and maps of a table, and stops once they exceed `limit`. */
export function countElements(table: NftTable, limit: number): number {
  let count = 0
  for (const set of dump(GET.set, table.family, { [NFTA_SET.table]: table.name })) {
    const name = textAttribute(set.attributes, NFTA_SET.name)
    const selection = { [NFTA_ELEMENTS.table]: table.name, [NFTA_ELEMENTS.set]: name }
    for (const { attributes } of dump(GET.element, table.family, selection)) {
      count += countAttributes(attribute(attributes, NFTA_ELEMENTS.list) ?? Buffer.alloc(0))
      if (count > limit) return count
    }
  }
  return count
}
