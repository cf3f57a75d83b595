// The members of the store connect to each other's own addresses, not through the tunnel, so a host behind NAT cannot be one.
import { usageError } from '../../base/errors.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { isBehindOtherNat } from '../../model/status/hub.ts'
import { addressAndName } from '../../model/status/node-names.ts'

/** @param status that of the first host's daemon @throws FlanneletteError `usage` */
export function refuseMemberBehindNat(address: string, status: DaemonStatus | null): void {
  const holders = (status?.peers ?? []).filter(({ publicIp }) => publicIp === address)
  if (holders[0] === undefined || !holders.every(isBehindOtherNat)) return
  throw usageError(
    `${addressAndName(holders[0])} cannot be a member of the store: it is behind NAT, and the members must reach each other directly, without the tunnel`,
    steps(
      'Choose a host that this host can reach at its own address. A node needs no member to work.',
      step(
        'If there is no such host, protect the store with a backup instead.',
        sh`flannelette backup ${placeholder('FILE')}`,
      ),
    ),
  )
}
