// Asks the store which backend this node takes if the network config names none. model/lease/implied-backend.ts has the rule.
import type { BackendType } from '../../config/backend-rows.ts'
import type { Assignment } from '../../model/lease/assignment.ts'
import { impliedBackend } from '../../model/lease/implied-backend.ts'
import { identityOf, type Lease } from '../../model/lease/lease.ts'
import type { PersistedLease } from '../../model/state/state-directory.ts'
import type { AgentOptions } from './agent-options.ts'
import { listLeases } from './previous-lease.ts'

export type BackendSearch = Pick<AgentOptions, 'store' | 'clock' | 'log' | 'selectUnderlay' | 'publicAddresses'>

/** @throws FlanneletteError `store-unreadable`, `store-refused` */
export async function findBackend(
  persisted: PersistedLease | null,
  assignment: Assignment | null,
  options: BackendSearch,
): Promise<BackendType> {
  const leases = await listLeases(options, 'fail')
  const last = persisted === null || persisted.isLost ? undefined : persisted.lease
  return impliedBackend(leases, {
    stored: await findOwnLease(leases, assignment, options),
    persisted: last,
    isPersistedExpired: (last?.expiresAtMs ?? Number.POSITIVE_INFINITY) <= options.clock.wallMs(),
  })
}

/** The start chooses its address later, because the choice depends on the backend. So any address of this host counts. */
async function findOwnLease(
  leases: readonly Lease[],
  assignment: Assignment | null,
  { selectUnderlay, publicAddresses }: BackendSearch,
): Promise<Lease | undefined> {
  if (assignment !== null) return leases.find(({ nodeName }) => nodeName === assignment.nodeName)
  // The start reports an interface that cannot be chosen.
  const underlay = await selectUnderlay({ families: 'ipv4', podPrefixes: [], previous: [] }).catch(() => null)
  const addresses = [...publicAddresses, ...(underlay?.addresses ?? []), ...(underlay?.hostAddresses ?? [])]
  return addresses.flatMap((address) => leases.filter(({ attributes }) => identityOf(attributes) === address))[0]
}
