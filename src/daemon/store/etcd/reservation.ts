// The one lease that an invited host may write. It stays in the store as long as the invitation exists: otherwise another node
// could get a subnet whose key this host may overwrite.
import { formatPrefix, samePrefix } from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { FIRST_HOST, sh, step } from '../../../base/remedy.ts'
import type { Invitee } from '../../../config/invited-user.ts'
import { makeLease } from '../../../model/lease/flannel-json.ts'
import { type Lease, leaseKey } from '../../../model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../model/lease/vacant-lease.ts'

/** @throws FlanneletteError `lease-conflict` (retryable) if the store lacks it */
export function findReservation({ name, subnet }: Invitee, leases: readonly Lease[]): Lease {
  const found = leases.find(({ tunnels }) => samePrefix(tunnels[0].subnet, subnet))
  if (found !== undefined) return found
  const message = `the store has no reservation of ${formatPrefix(subnet)} for this host`
  const remedy = step('Invite this host again to restore the reservation.', sh`flannelette invite ${name}`, FIRST_HOST)
  throw new FlanneletteError('lease-conflict', message, { remedy, retryable: true })
}

/** Returns what an invited host writes in the place of its lease when it leaves. */
export function vacated(lease: Lease): Lease {
  return makeLease(leaseKey(lease), VACANT_ATTRIBUTES, null, lease.revision)
}
