// Converts nested prefixes to ranges that do not overlap, each owned by the longest prefix that covers it: a longest-prefix
// match becomes a binary search over the starts. One algorithm serves both families.
import { type Ipv4Prefix, type Ipv6Prefix, lastAddress, type Prefix } from '../wire/prefix.ts'

/** The owner of addresses that no prefix covers. */
export const NO_OWNER = -1

/** Addresses from `start` up to the next range's start. */
interface AddressRange<A extends number | bigint> {
  start: A
  owner: number
}

/** A prefix and its owner; of two owners of one prefix the later in the list wins. */
export interface OwnedPrefix<P> {
  readonly prefix: P
  readonly owner: number
}

export function isIpv4(prefix: Prefix): prefix is Ipv4Prefix {
  return typeof prefix.address === 'number'
}

/** Splits prefixes by family, and keeps their order. */
export function byFamily(prefixes: readonly OwnedPrefix<Prefix>[]) {
  return {
    ipv4: prefixes.filter((one): one is OwnedPrefix<Ipv4Prefix> => isIpv4(one.prefix)),
    ipv6: prefixes.filter((one): one is OwnedPrefix<Ipv6Prefix> => !isIpv4(one.prefix)),
  }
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
  lastOf: (prefix: Ipv4Prefix) => lastAddress(prefix),
  next: (a) => a + 1,
}
const IPV6: Family<bigint> = {
  first: 0n,
  end: 1n << 128n,
  lastOf: (prefix: Ipv6Prefix) => lastAddress(prefix),
  next: (a) => a + 1n,
}

/**
 * Converts prefixes, which may be nested, to ascending ranges without overlap: each address belongs to its longest prefix.
 */
export function ipv4Ranges(prefixes: readonly OwnedPrefix<Ipv4Prefix>[]): AddressRange<number>[] {
  return flatten(prefixes, IPV4)
}

/** See {@link ipv4Ranges}. */
export function ipv6Ranges(prefixes: readonly OwnedPrefix<Ipv6Prefix>[]): AddressRange<bigint>[] {
  return flatten(prefixes, IPV6)
}

/** The prefixes may be in any order. */
function flatten<A extends number | bigint>(
  prefixes: readonly OwnedPrefix<{ readonly address: A; readonly length: number }>[],
  family: Family<A>,
): AddressRange<A>[] {
  const sorted = [...prefixes].sort(({ prefix: a }, { prefix: b }) => {
    if (a.address !== b.address) return a.address < b.address ? -1 : 1
    return a.length - b.length
  })
  const ranges: AddressRange<A>[] = [{ start: family.first, owner: NO_OWNER }]
  /** Starts a range; a range that starts at the same address is replaced. */
  const begin = (start: A, owner: number): void => {
    const last = ranges.at(-1)!
    if (start >= family.end) return
    if (last.start === start) last.owner = owner
    else ranges.push({ start, owner })
  }
  const open: typeof sorted = [] // prefixes around the present address, outermost first
  const closeBefore = (address: A): void => {
    while (open.length > 0 && family.lastOf(open.at(-1)!.prefix) < address) {
      const closed = open.pop()!
      begin(family.next(family.lastOf(closed.prefix)), open.at(-1)?.owner ?? NO_OWNER)
    }
  }
  for (const owned of sorted) {
    closeBefore(owned.prefix.address)
    open.push(owned)
    begin(owned.prefix.address, owned.owner)
  }
  closeBefore(family.end)
  return ranges
}
