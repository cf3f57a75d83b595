// Has the first host free the subnet and the login of this host. The host marks its name key, which is all that it may write.
import { setTimeout as pause } from 'node:timers/promises'
import { parseJsonObject } from '../../base/json-object.ts'
import { HOST_RECORDS_PREFIX, parseInvitedUser } from '../../config/invited-user.ts'
import type { RunOptions } from '../../config/options.ts'
import { withStore } from '../../daemon/with-store.ts'
import { leaseKey } from '../../model/lease/lease.ts'
import type { LeaseStore } from '../../model/lease/lease-store.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { withCalls } from '../etcd/client.ts'
import type { Report } from './report.ts'

/** The keeper needs less than a second. */
const CONFIRMATION_MS = 5000
const POLL_MS = 100

/**
 * Does nothing unless the lease is released, so the copy of a disk cannot end the login of its original.
 * @param isLeaving false if a failed command is undone. An invitation then stays, so that the command can be repeated.
 * @throws FlanneletteError of the store
 */
export async function giveUpLogin(options: RunOptions, isLeaving: boolean, report: Report): Promise<void> {
  const invitee = parseInvitedUser(options.etcd.username)
  if (invitee === null || !(isLeaving || (await isUnnamed(invitee.name, options)))) return
  const giveUp = async (store: LeaseStore): Promise<void> => {
    const reserved = await store.readReservation?.()
    if (!reserved || !isVacant(reserved)) return
    await store.recordDeparture?.(leaseKey(reserved))
    if (!isLeaving) return
    for (const endMs = performance.now() + CONFIRMATION_MS; performance.now() < endMs; await pause(POLL_MS)) {
      const isFreed = await store.read(reserved).then(
        (lease) => lease === null,
        () => true,
      )
      if (isFreed) return report.changed('gave up the login of this host')
    }
    report.note('the first host frees the subnet and the login of this host as soon as its keeper runs')
  }
  await withStore(options, giveUp, CONFIRMATION_MS * 3)
}

async function isUnnamed(name: string, { etcd }: RunOptions): Promise<boolean> {
  const { pairs } = await withCalls(etcd, (calls) => calls.range({ from: HOST_RECORDS_PREFIX + name, to: null }))
  return parseJsonObject(pairs[0]?.value ?? '')?.isUnnamed === true
}
