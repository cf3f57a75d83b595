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
  lastOf(prefix: { readonly address: A; readonly length: number }): A
  next(address: A): A
}

const IPV4: Family<number> = {
  first: 0,
  end: 2 ** 32,
  lastOf: ({ address, length }: Ipv4Prefix) => (address | ~maskOf(length)) >>> 0,
  next: (a) => a + 1,
}
const IPV6: Family<bigint> = {
  first: 0n,
  end: 1n << 128n,
  lastOf: (prefix: Ipv6Prefix) => lastAddress(prefix),
  next: (a) => a + 1n,
}

/** Returns the owner of the prefix with that index. */
export type OwnerOf = (index: number) => number

/**
 * Converts prefixes, which may be nested and in any order, to ascending ranges for each family. Each address belongs to its
 * longest prefix; of two equal prefixes the later one wins.
 */
export function addressRanges(
  prefixes: readonly Prefix[],
  ownerOf: OwnerOf,
): { ipv4: AddressRanges<number>; ipv6: AddressRanges<bigint> } {
  const ipv4: number[] = []
  const ipv6: number[] = []
  for (let index = 0; index < prefixes.length; index++) {
    if (isIpv4(prefixes[index]!)) ipv4.push(index)
    else ipv6.push(index)
  }
  const inOrder = (a: number, b: number) => byPrefix(prefixes[a]!, prefixes[b]!)
  return {
    ipv4: flatten(prefixes as readonly Ipv4Prefix[], ipv4.sort(inOrder), ownerOf, IPV4),
    ipv6: flatten(prefixes as readonly Ipv6Prefix[], ipv6.sort(inOrder), ownerOf, IPV6),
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
  ownerOf: OwnerOf,
  family: Family<A>,
): AddressRanges<A> {
  const starts = [family.first]
  const owners = [NO_OWNER]
  /** Starts a range; a range that starts at the same address is replaced. */
  const begin = (start: A, owner: number): void => {
    if (start >= family.end) return
    if (starts[starts.length - 1] !== start) starts.push(start)
    owners[starts.length - 1] = owner
  }
  const open: number[] = [] // prefixes around the present address, outermost first
  const closeBefore = (address: A): void => {
    while (open.length > 0) {
      const last = family.lastOf(prefixes[open[open.length - 1]!]!)
      if (last >= address) return
      open.pop()
      begin(family.next(last), open.length === 0 ? NO_OWNER : ownerOf(open[open.length - 1]!))
    }
  }
  for (const index of indexes) {
    const { address } = prefixes[index]!
    closeBefore(address)
    open.push(index)
    begin(address, ownerOf(index))
  }
  closeBefore(family.end)
  return { starts, owners }
}
