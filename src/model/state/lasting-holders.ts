// What a node of `init` remembers of the hosts whose leases do not expire. Such a lease does not show whether its host was
// invited or has yet to join, and a node that replaces a lost store must pass that on.
import { isHostName } from '../../base/host-name.ts'
import type { Holder } from '../lease/holder.ts'
import { identityInWords, type Lease, nameOf } from '../lease/lease.ts'

export interface LastingHolder {
  /** The first subnet of the lease. */
  readonly subnet: string
  readonly address: string
  readonly name: string | null
  /** False for a host with the shared login. */
  readonly isInvited: boolean
}

export function lastingHolder(subnet: string, { address, name, isInvited, awaited }: Holder): LastingHolder {
  return { subnet, address, name, isInvited: isInvited || awaited === 'invitation' }
}

/** Without a record, a lease that does not expire is most likely that of an invitation. */
export function recallHolder(lease: Lease, known: readonly LastingHolder[]): Pick<LastingHolder, 'name' | 'isInvited'> {
  if (lease.expiresAtMs !== null) return { name: null, isInvited: false }
  const holder = known.find(
    ({ subnet, address }) => subnet === nameOf(lease) && address === identityInWords(lease.attributes),
  )
  return holder ?? { name: null, isInvited: true }
}

export function formatLastingHolder({ subnet, address, name, isInvited }: LastingHolder): object {
  return { Subnet: subnet, Address: address, Name: name, Invited: isInvited }
}

/** Leaves out damaged entries. */
export function parseLastingHolders(list: unknown): LastingHolder[] {
  if (!Array.isArray(list)) return []
  return list.flatMap((entry) => {
    const { Subnet, Address, Name, Invited } = entry ?? {}
    if (typeof Subnet !== 'string' || typeof Address !== 'string') return []
    const name = typeof Name === 'string' && isHostName(Name) ? Name : null
    return { subnet: Subnet, address: Address, name, isInvited: Invited === true }
  })
}
