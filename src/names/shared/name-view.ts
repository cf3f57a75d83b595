// What a client or a tool is told about the names.
import type { Lookup } from '../lookup-waits.ts'
import type { NamedNode } from '../name-files.ts'
import type { ReportedHost, ReportedName } from '../name-report.ts'
import { SHARED_DOMAIN } from '../stable-range.ts'
import { isLive } from './claim.ts'
import type { Name, NameTable } from './name-table.ts'
import type { PeerLink } from './peer-link.ts'

const isClaimed = ({ claims }: Name): boolean => [...claims.values()].some(isLive)
const lastAddressesOf = ({ claims, owner }: Name): readonly string[] => claims.get(owner ?? '')?.addresses ?? []

export class NameView {
  readonly #table: NameTable
  readonly #self: string
  readonly #peers: ReadonlyMap<string, Pick<PeerLink, 'responds' | 'isTrusted'>>

  constructor(table: NameTable, self: string, peers: ReadonlyMap<string, PeerLink>) {
    this.#table = table
    this.#self = self
    this.#peers = peers
  }

  /** Returns the addresses of the containers to which a stable address may lead now. */
  targetsOf(address: string): readonly string[] {
    const name = this.#table.userOf(address)
    const isUsable = name?.owner === this.#self || this.#peers.get(name?.owner ?? '')?.isTrusted
    return name !== undefined && isUsable ? lastAddressesOf(name) : []
  }

  /** @param isWritten tells whether the kernel has the targets of an address; `null` for a client without stable addresses */
  lookUp(label: string, isWritten: ((address: string) => boolean) | null): Lookup {
    const name = this.#table.names.get(label)
    if (name === undefined || !isClaimed(name)) {
      return { state: this.#table.hasNamesBelow(label) ? 'parent' : 'unknown', addresses: [] }
    }
    const { address, owner } = name
    const user = this.#table.userOf(address)
    // After a failure, a resolver with a search domain would try the bare name, and find the container that must not have the name.
    if (user !== name) return { state: 'unowned', addresses: user === undefined && isWritten !== null ? [address] : [] }
    if (isWritten === null) return { state: 'ready', addresses: lastAddressesOf(name) }
    const isReady =
      this.targetsOf(address).length > 0 ? isWritten(address) : this.#peers.get(owner!)?.responds === false
    return { state: isReady ? 'ready' : 'stopped', addresses: [address] }
  }

  report(nodes: readonly NamedNode[]): ReportedName[] {
    const hostNames = new Map(nodes.map(({ address, name }) => [address, name]))
    const hostAt = (address: string): ReportedHost => ({
      address,
      name: hostNames.get(address) ?? null,
      isThisHost: address === this.#self,
      responds: this.#peers.get(address)?.responds !== false,
    })
    const claimed = [...this.#table.names.values()].filter(isClaimed)
    return claimed
      .sort((first, second) => (first.label < second.label ? -1 : 1))
      .map((name) => {
        const owner = name.owner === null ? null : hostAt(name.owner)
        const rivals = [...name.claims].filter(([host, claim]) => host !== name.owner && isLive(claim))
        return {
          name: `${name.label}.${SHARED_DOMAIN}`,
          stableAddress: name.address,
          owner,
          targets: owner?.responds || this.targetsOf(name.address).length > 0 ? lastAddressesOf(name) : [],
          rivals: rivals.map(([host, { state }]) => ({ ...hostAt(host), isBarred: state === 'barred' })),
        }
      })
  }
}
