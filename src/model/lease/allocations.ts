// The allocations of a store that allocates subnets itself: all leases at one instant, and the changes by acquire,
// renew and release. Holds no lock and writes nothing: the store uses it under its own lock and then makes `changes`
// permanent.

import type { Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step } from '../../base/remedy.ts'
import { chooseSubnets, reportTakenSubnets, type SubnetRequest } from './allocate.ts'
import { collide, inAddressOrder } from './diff.ts'
import { formatSubnetKey, makeLease } from './flannel-json.ts'
import {
  identityInWords,
  identityOf,
  type Lease,
  type LeaseAttributes,
  type LeaseKey,
  leaseKey,
  nameOf,
} from './lease.ts'
import type { AcquireRequest } from './lease-store.ts'

/** Lifetime of a lease without renewal, in milliseconds: flannel's 24 h. */
export const LEASE_TTL_MS = 24 * 3600 * 1000

export type LeaseChange =
  | { readonly type: 'put'; readonly key: string; readonly lease: Lease }
  | { readonly type: 'delete'; readonly key: string }

export class Allocations {
  readonly #leases: Map<string, Lease>
  readonly #nowMs: number
  readonly #blocked: readonly Prefix[]
  #revision: number
  /** The changes to write, in order. */
  readonly changes: LeaseChange[] = []

  /**
   * `leases` may contain expired leases; they are deleted at once. `nowMs` is the wall clock of the expiries, `blocked`
   * are further subnets that must not be assigned.
   */
  constructor(leases: readonly Lease[], revision: number, nowMs: number, blocked: readonly Prefix[] = []) {
    this.#blocked = blocked
    this.#leases = new Map(leases.map((lease) => [keyOf(lease), lease]))
    this.#revision = leases.reduce((highest, lease) => Math.max(highest, lease.revision), revision)
    this.#nowMs = nowMs
    for (const lease of leases) {
      if (lease.expiresAtMs !== null && lease.expiresAtMs <= nowMs) this.#delete(keyOf(lease))
    }
  }

  /** Highest revision assigned so far. */
  get revision(): number {
    return this.#revision
  }

  /** Live leases in address order. */
  leases(): Lease[] {
    return [...this.#leases.values()].sort(inAddressOrder)
  }

  /**
   * See `LeaseStore.acquire`. `note` receives a sentence about a remembered subnet that could not be taken.
   * @throws FlanneletteError `out-of-subnets`
   */
  acquire(request: AcquireRequest & SubnetRequest, random: () => number, note: (sentence: string) => void): Lease {
    const leases = this.leases()
    reportTakenSubnets(request, leases)
    const choice = chooseSubnets(request, leases, this.#blocked, random)
    for (const lease of choice.discard) this.#delete(keyOf(lease))
    if (choice.action === 'adopt') {
      const { lease } = choice
      return this.#put(leaseKey(lease), request.attributes(lease, leases), lease.expiresAtMs !== null)
    }
    if (choice.note !== null) note(choice.note)
    return this.#put(choice.subnets, request.attributes(choice.discard[0] ?? null, leases), true)
  }

  /** See `LeaseStore.renew`. @throws FlanneletteError `lease-conflict` */
  renew(lease: Lease): Lease {
    const subnets = leaseKey(lease)
    const held = this.#leases.get(keyOf(lease))
    if (held === undefined) {
      const other = this.leases().find((candidate) => collide(candidate, subnets))
      if (other !== undefined) throw new LeaseConflictError(lease, other)
    } else if (held.revision !== lease.revision) {
      throw new LeaseConflictError(lease, held)
    }
    return this.#put(subnets, lease.attributes, (held ?? lease).expiresAtMs !== null)
  }

  /** See `LeaseStore.release`. Compare-and-swap: nothing is deleted when another write came first. */
  release(lease: Lease): void {
    const held = this.#leases.get(keyOf(lease))
    if (held?.revision !== lease.revision) return
    if (identityOf(held.attributes) === identityOf(lease.attributes)) this.#delete(keyOf(lease))
  }

  #put(subnets: LeaseKey, attributes: LeaseAttributes, expires: boolean): Lease {
    this.#revision++
    const lease = makeLease(subnets, attributes, expires ? this.#nowMs + LEASE_TTL_MS : null, this.#revision)
    const key = keyOf(lease)
    this.#leases.set(key, lease)
    this.changes.push({ type: 'put', key, lease })
    return lease
  }

  #delete(key: string): void {
    this.#revision++
    this.#leases.delete(key)
    this.changes.push({ type: 'delete', key })
  }
}

function keyOf(lease: Lease): string {
  return formatSubnetKey(leaseKey(lease))
}

/** A write of the own lease has found another lease at its key, or one that overlaps its subnets. */
export class LeaseConflictError extends FlanneletteError {
  readonly rival: Lease

  constructor(lease: Lease, rival: Lease) {
    const ours = `${nameOf(lease)} of this node (${identityInWords(lease.attributes)}, revision ${lease.revision})`
    const theirs = `${nameOf(rival)} of ${identityInWords(rival.attributes)} (revision ${rival.revision})`
    const remedy = step(
      'Check which node holds the subnet, and that no two nodes share an address.',
      sh`flannelette nodes`,
    )
    super('lease-conflict', `the lease ${ours} conflicts with the lease ${theirs}`, { remedy })
    this.rival = rival
  }
}
