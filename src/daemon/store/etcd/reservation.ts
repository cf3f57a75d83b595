// The one lease that a host with its own login may write. It stays in the store as long as the login exists: otherwise another
// node could get a subnet whose key this host may overwrite.
import { formatPrefix, samePrefix } from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { HOST_RECORDS_PREFIX, type Invitee } from '../../../config/invited-user.ts'
import { fitsRange, type NetworkRanges } from '../../../model/lease/allocate.ts'
import { makeLease, parseSubnetKey } from '../../../model/lease/flannel-json.ts'
import { type Lease, type LeaseKey, leaseKey } from '../../../model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../model/lease/vacant-lease.ts'
import { CHECK_KEEPER } from '../../../model/status/setup-remedies.ts'
import type { EtcdCalls } from './calls.ts'

const NO_IPV6_SUBNET = 'the first host has yet to assign an IPv6 subnet to this host'

/** @throws FlanneletteError `lease-conflict` (retryable) if the store lacks it */
export function findReservation({ subnet }: Invitee, leases: readonly Lease[]): Lease {
  const found = leases.find(({ tunnels }) => samePrefix(tunnels[0].subnet, subnet))
  if (found !== undefined) return found
  throw waitingForKeeper(`the store has no reservation of ${formatPrefix(subnet)} for this host`)
}

/**
 * Resolves with the key that the reservation needs in a network that has gained or lost IPv6.
 * @throws FlanneletteError `lease-conflict` (retryable) until the first host has assigned an IPv6 subnet
 */
export async function readAssignedKey(
  invitee: Invitee,
  reserved: Lease,
  { ipv6 }: NetworkRanges,
  calls: EtcdCalls,
): Promise<LeaseKey> {
  if (ipv6 === null) return [invitee.subnet]
  // The host loses the right to a key in another IPv6 network, so the first host moves that lease.
  if (leaseKey(reserved).length > 1) throw waitingForKeeper(NO_IPV6_SUBNET)
  const [record] = (await calls.range({ from: HOST_RECORDS_PREFIX + invitee.name, to: null })).pairs
  const [, assigned] = parseSubnetKey(String(parseJsonObject(record?.value ?? '')?.lease)) ?? []
  if (assigned !== undefined && fitsRange(ipv6, assigned)) return [invitee.subnet, assigned]
  throw waitingForKeeper(NO_IPV6_SUBNET)
}

function waitingForKeeper(message: string): FlanneletteError {
  return new FlanneletteError('lease-conflict', message, { remedy: CHECK_KEEPER, retryable: true })
}

/** Returns what a host writes in the place of its lease when it leaves. */
export function vacated(lease: Lease): Lease {
  return makeLease(leaseKey(lease), VACANT_ATTRIBUTES, null, lease.revision)
}
