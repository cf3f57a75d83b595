// The names of hosts as a node knows them without its store.
import { findStatus } from '../../model/instances/status-source.ts'
import { type Lease, nameOf } from '../../model/lease/lease.ts'
import { recallName } from '../../model/state/lasting-holders.ts'
import { KnownMembers } from '../../model/state/store-members.ts'

/** Resolves with the function that names the holder of a lease. A daemon that has started without its store has only its file. */
export async function readRememberedNames(stateDirectory: string): Promise<(lease: Lease) => string | null> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  const names = new Map(found?.status.peers.map(({ subnet, hostName }) => [subnet, hostName]))
  const { lasting } = new KnownMembers(stateDirectory).read()
  return (lease) => names.get(nameOf(lease)) ?? recallName(lease, lasting)
}
