// Converts nested prefixes to ranges that do not overlap, each owned by the longest prefix that covers it: a longest-prefix
// match becomes a binary search over the starts. One algorithm serves both families.
import { type Ipv4Prefix, type Ipv6Prefix, lastAddress, maskOf, type Prefix } from '../wire/prefix.ts'

/** The owner of addresses that no prefix covers. */
export const NO_OWNER = -1

/** A range has the addresses from its start up to the next one. An object for each would take most of a table's time. */
export interface AddressRanges<A extends number | bigint> {
  readonly starts: A[]
  readonly owners: number[]
}

export function isIpv4(prefix: Prefix): prefix is Ipv4Prefix {
  return typeof prefix.address === 'number'
}

/** The address arithmetic of a family. */
interface Family<A extends number | bigint> {
  readonly first: A
  /** One past the last address. */
  readonly end: A
  /** Returns the address behind the prefix. */
  endOf(prefix: { readonly address: A; readonly length: number }): A
}

const IPV4: Family<number> = {
  first: 0,
  end: 2 ** 32,
  endOf: ({ address, length }: Ipv4Prefix) => ((address | ~maskOf(length)) >>> 0) + 1,
}
const IPV6: Family<bigint> = {
  first: 0n,
  end: 1n << 128n,
  endOf: (prefix: Ipv6Prefix) => lastAddress(prefix) + 1n,
}

/**
 * Converts prefixes, which may be nested and in any order, to ascending ranges for each family. Each address belongs to its
 * longest prefix; of two equal prefixes the later one wins. `owners` has the owner of each prefix.
 */
export function addressRanges(
  prefixes: readonly Prefix[],
  owners: readonly number[],
): { ipv4: AddressRanges<number>; ipv6: AddressRanges<bigint> } {
  const ipv4: number[] = []
  const ipv6: number[] = []
  for (let index = 0; index < prefixes.length; index++) {
    if (isIpv4(prefixes[index]!)) ipv4.push(index)
    else ipv6.push(index)
  }
  const inOrder = (a: number, b: number) => byPrefix(prefixes[a]!, prefixes[b]!)
  return {
    ipv4: flatten(prefixes as readonly Ipv4Prefix[], ipv4.sort(inOrder), owners, IPV4),
    ipv6: flatten(prefixes as readonly Ipv6Prefix[], ipv6.sort(inOrder), owners, IPV6),
  }
}

/** IPv4 first, then by address, then the outer prefix first. */
export function byPrefix(a: Prefix, b: Prefix): number {
  if (isIpv4(a) !== isIpv4(b)) return isIpv4(a) ? -1 : 1
  if (a.address !== b.address) return a.address < b.address ? -1 : 1
  return a.length - b.length
}

/** `indexes` selects the prefixes of the family, in the order of {@link byPrefix}. */
function flatten<A extends number | bigint>(
  prefixes: readonly { readonly address: A; readonly length: number }[],
  indexes: readonly number[],
  owners: readonly number[],
  family: Family<A>,
): AddressRanges<A> {
  const ranges = { starts: [family.first], owners: [NO_OWNER] }
  const open: number[] = [] // prefixes around the present address, outermost first
  // A last step at the end of all addresses closes what is still open.
  for (let step = 0; step <= indexes.length; step++) {
    const index = indexes[step]
    const address = index === undefined ? family.end : prefixes[index]!.address
    while (open.length > 0) {
      const end = family.endOf(prefixes[open[open.length - 1]!]!)
      if (end > address) break
      open.pop()
      if (end < family.end) beginRange(ranges, end, open.length === 0 ? NO_OWNER : owners[open[open.length - 1]!]!)
    }
    if (index === undefined) break
    open.push(index)
    beginRange(ranges, address, owners[index]!)
  }
  return ranges
}

/** A range that starts at the same address is replaced. */
function beginRange<A extends number | bigint>({ starts, owners }: AddressRanges<A>, start: A, owner: number): void {
  if (starts[starts.length - 1] !== start) starts.push(start)
  owners[starts.length - 1] = owner
}
