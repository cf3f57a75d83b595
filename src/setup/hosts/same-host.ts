// `--same-host`: the operator confirms that an invited host runs on other hardware. Its daemon cannot tell that from a clone,
// and refuses the lease. It takes the lease once the reservation is vacant.

import { usageError } from '../../base/errors.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import { withStore } from '../../daemon/with-store.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { identityInWords, subnetsInWords } from '../../model/lease/lease.ts'
import type { LeaseStore } from '../../model/lease/lease-store.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import type { HostSetup } from '../host-setup.ts'
import { setupError } from '../record.ts'
import { nodeEtcd } from '../store-services.ts'

/** @throws FlanneletteError `usage`, `setup-failed` while the holder of the lease runs, and those of the store */
export async function reclaimLease({ options: { run }, request }: HostSetup): Promise<void> {
  const { report, signal, timeoutMs } = request
  if (parseInvitedUser(run.etcd.username) === null) {
    throw usageError('--same-host is for a host with an invitation, and this one has the shared login', 'leave it out')
  }
  // A daemon that has refused the lease has ended.
  const daemon = await findStatus({ stateDirectory: run.stateDirectory }).catch(() => null)
  const ownAddress = daemon?.isLive ? daemon.status.lease?.publicIp : undefined
  const vacate = async (store: LeaseStore): Promise<void> => {
    const reserved = await store.readReservation?.()
    if (!reserved || isVacant(reserved)) return
    const holder = identityInWords(reserved.attributes)
    if (holder === ownAddress) return
    if ((await store.askHolder?.(reserved, signal)) === 'running') {
      const remedy = 'switch that host off; a copy that runs beside it needs its own invitation'
      throw setupError(`the host at ${holder} still runs with the lease ${subnetsInWords(reserved)}`, remedy)
    }
    await store.release(reserved)
    report.changed(`took the lease ${subnetsInWords(reserved)} over from ${holder}`)
  }
  await withStore({ ...run, etcd: nodeEtcd(run) }, vacate, timeoutMs)
}
