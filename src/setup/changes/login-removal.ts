// Has the first host free the subnet and the login of this host. The host marks its name key, which is all that it may write.
import { parseJsonObject } from '../../base/json-object.ts'
import { isRetryable, poll } from '../../base/poll.ts'
import { HOST_RECORDS_PREFIX, parseInvitedUser } from '../../config/invited-user.ts'
import type { RunOptions } from '../../config/options.ts'
import { leaseKey } from '../../model/lease/lease.ts'
import { type LeaseStore, RESPONSE_TIMEOUT_MS, STORE_DEADLINE_MS } from '../../model/lease/lease-store.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import type { SetupTools, Transport } from '../setup-tools.ts'
import type { Report } from './report.ts'

/**
 * Does nothing unless the lease is released, so the copy of a disk cannot end the login of its original.
 * @param isLeaving false if a failed command is undone. An invitation then stays, so that the command can be repeated.
 * @throws FlanneletteError of the store
 */
export async function giveUpLogin(
  options: RunOptions,
  isLeaving: boolean,
  { clock, transport, report }: SetupTools & { readonly report: Report },
): Promise<void> {
  const invitee = parseInvitedUser(options.etcd.username)
  if (invitee === null || !(isLeaving || (await isUnnamed(invitee.name, options, transport)))) return
  const giveUp = async (store: LeaseStore): Promise<void> => {
    const reserved = await store.readReservation?.()
    if (!reserved || !isVacant(reserved)) return
    await store.recordDeparture?.(leaseKey(reserved))
    if (!isLeaving) return
    // The store refuses a login that has ended. A store that does not answer proves nothing.
    const isFreed = () =>
      store.read(reserved).then(
        (lease) => lease === null,
        (error: unknown) => !isRetryable(error),
      )
    if (await poll({ clock }, RESPONSE_TIMEOUT_MS, isFreed)) return report.changed('gave up the login of this host')
    report.note('the first host frees the subnet and the login of this host as soon as its keeper runs')
  }
  // The store has its usual time both before and after the wait for the keeper.
  await transport.withStore(options, giveUp, 2 * STORE_DEADLINE_MS + RESPONSE_TIMEOUT_MS)
}

async function isUnnamed(name: string, { etcd }: RunOptions, { withCalls }: Transport): Promise<boolean> {
  const { pairs } = await withCalls(etcd, (calls) => calls.range({ from: HOST_RECORDS_PREFIX + name, to: null }))
  return parseJsonObject(pairs[0]?.value ?? '')?.isUnnamed === true
}
