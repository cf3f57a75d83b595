// The time of a lookup in a small and in a large forwarding table. Destinations are random, and a random half of the
// network's subnets is leased, so that neither branch prediction nor the first-level cache hides the size.
import { encodeForwardingTable, ForwardingTable, NO_ENTRY } from '../../dataplane/forwarding/forwarding-table.ts'
import * as ipv6 from '../../dataplane/wire/ipv6.ts'

const LOOKUPS = 32_768
const ADDRESS_BYTES = 16
const ROUNDS = 40

/** Nanoseconds per lookup with 10 and with 100,000 leases: the fastest of rounds in turn. */
export function measureLookupCost(family: 4 | 6): { smallNs: number; largeNs: number } {
  const small = prepare(family, 10)
  const large = prepare(family, 100_000)
  const rounds = Array.from({ length: ROUNDS }, () => [timeNs(small), timeNs(large)] as const)
  return { smallNs: Math.min(...rounds.map(([ns]) => ns)), largeNs: Math.min(...rounds.map(([, ns]) => ns)) }
}

function prepare(family: 4 | 6, leases: number) {
  const randomBelow = (bound: number): number => Math.floor(Math.random() * bound)
  const subnets = new Set<number>()
  while (subnets.size < leases) subnets.add(randomBelow(2 * leases))
  const entries = [...subnets].map((subnet) => ({
    prefix:
      family === 4
        ? { address: 0x0a00_0000 + subnet * 64, length: 26 }
        : { address: (0xfd00n << 112n) + (BigInt(subnet) << 64n), length: 64 },
    vtep: { underlayAddress: subnet, port: 8472, mac: subnet, vni: 1 },
  }))
  const destinations = new DataView(new ArrayBuffer(LOOKUPS * ADDRESS_BYTES))
  for (let at = 0; at < destinations.byteLength; at += ADDRESS_BYTES) {
    const { address } = entries[randomBelow(leases)]!.prefix
    if (typeof address === 'number') destinations.setUint32(at, address + 2)
    else ipv6.writeAddress(destinations, at, address + 2n)
  }
  return { family, table: new ForwardingTable(encodeForwardingTable(entries, 1)), destinations }
}

function timeNs({ family, table, destinations }: ReturnType<typeof prepare>): number {
  const start = performance.now()
  for (let at = 0; at < LOOKUPS * ADDRESS_BYTES; at += ADDRESS_BYTES) {
    const entry = family === 4 ? table.lookup(destinations.getInt32(at)) : table.lookupIpv6(destinations, at)
    if (entry === NO_ENTRY) throw new Error('the table misses a lease')
  }
  return ((performance.now() - start) * 1e6) / LOOKUPS
}
