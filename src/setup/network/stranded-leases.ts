// Refuses a network config under which a node would not keep its lease, and so its containers not their addresses.

import { formatPrefix } from '../../../dataplane/index.ts'
import { namedFew, pluralize } from '../../base/text.ts'
import { fitsNetwork, type NetworkRanges } from '../../model/lease/allocate.ts'
import { holderOf, type Lease, nameOf } from '../../model/lease/lease.ts'
import { keepsSubnets, strandedSubnets } from '../../model/lease/stranded.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { setupError } from '../record.ts'

interface RangeChange {
  /** `null` for a config that is not valid. */
  readonly before: NetworkRanges | null
  readonly after: NetworkRanges
  /** True if nodes may lose the IPv6 subnet that they have beside an IPv4 one. */
  readonly mayDropIpv6: boolean
}

/** A lease that does not fit the present config either is no obstacle. @throws FlanneletteError `setup-failed` */
export function refuseStranding(leases: readonly Lease[], { before, after, mayDropIpv6 }: RangeChange): void {
  const inUse = leases.filter((lease) => before === null || strandedSubnets(before, lease).length === 0)
  const isKept = (lease: Lease) =>
    mayDropIpv6 ? keepsSubnets(after, lease) : strandedSubnets(after, lease).length === 0
  const stranded = inUse.filter((lease) => !isKept(lease))
  if (stranded.length > 0) {
    const listed = stranded.map((lease) =>
      described(lease, strandedSubnets(after, lease).map(formatPrefix).join(' and ')),
    )
    throw setupError(
      `the change would strand ${pluralize(stranded.length, 'lease')}: ${namedFew(listed)}`,
      'choose values that keep these subnets, or free them first with flannelette remove-node',
    )
  }
  // A lease has all its subnets in its key. Its node writes the new key with an expiry, and an invited host may not write it.
  const isReplaced = (lease: Lease) => !fitsNetwork(after, lease) && (before === null || fitsNetwork(before, lease))
  const reservations = inUse.filter((lease) => lease.expiresAtMs === null && isReplaced(lease))
  if (reservations.length === 0) return
  const listed = reservations.map((lease) => described(lease, nameOf(lease)))
  throw setupError(
    `other address families would strand ${pluralize(reservations.length, 'reservation')}: ${namedFew(listed)}`,
    'free them with flannelette remove-node, and invite or reserve these hosts again after the change',
  )
}

function described(lease: Lease, subnets: string): string {
  if (isVacant(lease)) return `${subnets} reserved for an invited host`
  return `${subnets} ${lease.expiresAtMs === null ? 'reserved for' : 'of'} ${holderOf(lease)}`
}
