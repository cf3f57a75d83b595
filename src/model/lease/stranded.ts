// Which subnets of a lease another network config would take from its node.
import type { Prefix } from '../../../dataplane/index.ts'
import { fitsRange, type NetworkRanges } from './allocate.ts'
import type { Lease } from './lease.ts'

/** Returns the subnets that the ranges could not have assigned, also those of a family that they do not have. */
export function strandedSubnets(ranges: NetworkRanges, { tunnels }: Lease): Prefix[] {
  return tunnels.flatMap(({ family, subnet }) => {
    const range = ranges[family]
    return range !== null && fitsRange(range, subnet) ? [] : [subnet]
  })
}

/** Returns whether the node keeps its subnets, apart from an IPv6 subnet beside an IPv4 one when IPv6 is switched off. */
export function keepsSubnets(ranges: NetworkRanges, lease: Lease): boolean {
  const [first] = lease.tunnels
  const isDispensable = (subnet: Prefix) => ranges.ipv6 === null && subnet !== first.subnet
  return strandedSubnets(ranges, lease).every(isDispensable)
}
