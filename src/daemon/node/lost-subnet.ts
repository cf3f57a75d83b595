// What a node does when it learns that its subnet is not its own any more, at a start or while it runs.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { collide } from '../../model/lease/diff.ts'
import { holderOf, type Lease } from '../../model/lease/lease.ts'
import type { PersistedLease } from '../../model/state/state-directory.ts'
import { withdrawSubnet } from '../state/published-subnet.ts'
import type { AgentOptions } from './agent-options.ts'

/**
 * Records the loss, so that no later start forwards by this lease while the store is unreachable, and removes subnet.env,
 * which would give pods the addresses of another node. The record comes first: a start that finds it removes the file.
 * `persisted` is `null` if only subnet.env names the subnet.
 */
export function giveUpSubnet(persisted: PersistedLease | null, options: AgentOptions): void {
  if (persisted !== null && !persisted.isLost) options.state.writeLease({ ...persisted, isLost: true })
  withdrawSubnet(options)
}

/** The lease from which a start forwards while the store is unreachable, until the store shows another holder. */
export class FallbackLease {
  readonly #persisted: PersistedLease | null
  readonly #options: AgentOptions
  readonly #onLost: () => void
  #lease: Lease | null
  #isFinal = false

  /** `lease` is `null` if the node cannot start from `persisted`. */
  constructor(lease: Lease | null, persisted: PersistedLease | null, options: AgentOptions, onLost: () => void) {
    this.#lease = lease
    this.#persisted = persisted
    this.#options = options
    this.#onLost = onLost
  }

  get lease(): Lease | null {
    return this.#lease
  }

  /** See `AcquireRequest.onTaken`. */
  readonly onTaken = (subnet: Prefix, rival: Lease): void => {
    if (this.#isFinal) return
    const persisted = this.#persisted
    if (persisted !== null && !collide(persisted.lease, [subnet])) {
      // Only subnet.env names this subnet: the persisted lease is not affected.
      withdrawSubnet(this.#options)
      return
    }
    this.#isFinal = true
    this.#lease = null
    giveUpSubnet(persisted, this.#options)
    const what = `the subnet ${formatPrefix(subnet)} of this node belongs to ${holderOf(rival)} now`
    this.#options.log.warn('subnet-taken', `${what}; recreate the pods of this node when it has another subnet`)
    this.#onLost()
  }

  /** Ignores a call that answers after its deadline: from now on the lease manager watches the lease. */
  close(): void {
    this.#isFinal = true
  }
}
