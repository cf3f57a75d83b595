// The names that a node of `init` remembers of the hosts whose leases do not expire, for the time without its store.
import { isHostName } from '../../base/host-name.ts'
import { type HostNames, holdingKey } from '../lease/holder.ts'

export interface LastingHolder {
  /** The first subnet of the lease. */
  readonly subnet: string
  readonly address: string
  readonly name: string | null
}

export function recallNames(known: readonly LastingHolder[]): HostNames {
  return new Map(
    known.flatMap(({ subnet, address, name }) => (name === null ? [] : [[holdingKey(subnet, address), name]])),
  )
}

export function formatLastingHolder({ subnet, address, name }: LastingHolder): object {
  return { Subnet: subnet, Address: address, Name: name }
}

/** Leaves out damaged entries. */
export function parseLastingHolders(list: unknown): LastingHolder[] {
  if (!Array.isArray(list)) return []
  return list.flatMap((entry) => {
    const { Subnet, Address, Name } = entry ?? {}
    if (typeof Subnet !== 'string' || typeof Address !== 'string') return []
    const name = typeof Name === 'string' && isHostName(Name) ? Name : null
    return { subnet: Subnet, address: Address, name }
  })
}
