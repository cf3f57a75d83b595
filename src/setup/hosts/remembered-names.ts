// The names of hosts as a node knows them without its store.
import { findStatus } from '../../model/instances/status-source.ts'
import { hostNameOf } from '../../model/lease/holder.ts'
import { type Lease, nameOf } from '../../model/lease/lease.ts'
import { recallNames } from '../../model/state/lasting-holders.ts'
import { KnownMembers } from '../../model/state/store-members.ts'

/** Resolves with the function that names the holder of a lease. Only the status has those whose leases expire. */
export async function readRememberedNames(stateDirectory: string): Promise<(lease: Lease) => string | null> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  const names = new Map(found?.status.peers.map(({ subnet, hostName }) => [subnet, hostName]))
  const lasting = recallNames(new KnownMembers(stateDirectory).read().lasting)
  return (lease) => names.get(nameOf(lease)) ?? hostNameOf(lease, lasting) ?? null
}
