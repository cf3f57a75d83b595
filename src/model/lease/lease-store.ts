// The daemon's interface to a datastore. The store allocates subnets: it chooses a free subnet (with
// the shared, pure `allocate`), or it knows the one that its cluster has assigned. test/compliance/lease-store.ts tests that every
// implementation behaves in the same way.

import type { Prefix, UnderlayAddress } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import type { Remedy } from '../../base/remedy.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { Assignment } from './assignment.ts'
import type { ConfigOutcome } from './config-outcome.ts'
import type { Holder, HostNames } from './holder.ts'
import type { Lease, LeaseAttributes, LeaseKey } from './lease.ts'

/** Whether the daemon that holds a lease runs. `unknown`: it cannot be asked, as with flanneld or a lease without a record. */
export type HolderState = 'running' | 'silent' | 'unknown'

/** Milliseconds in which a running holder answers, also if it has to connect to the store again. */
export const RESPONSE_TIMEOUT_MS = 10_000

export interface StoreOptions {
  readonly clock: Clock
  readonly log: Log
  /** Numbers in [0, 1), for the choice among free subnets and for pauses. */
  readonly random: () => number
  /** The name to publish beside the own lease; `null` for none. Absent: the names of peers need not be read either. */
  readonly hostName?: string | null
  /** The machine to publish with the name, see `readMachineId`. Default: none. */
  readonly machine?: string | null
  /** True to publish that this daemon applies a changed network config by itself. Default: false. */
  readonly appliesConfig?: boolean
  /** True to publish that this host opens a new port of the tunnel in its own firewall. Default: false. */
  readonly keepsFirewall?: boolean
}

export interface AcquireRequest {
  readonly network: NetworkConfig
  /** Own identity (`identityOf`): a lease with this public IP is taken over, unless `isForeign`. */
  readonly publicIp: UnderlayAddress
  /** Subnets from the state directory or subnet.env; the first of each family is taken if it is free or ours. */
  readonly previousSubnets: readonly Prefix[]
  /** Returns whether a lease with another public IP is this node's, from before its address changed. Default: none is. */
  readonly isPrevious?: ((lease: Lease) => boolean) | undefined
  /** Returns whether a lease with this node's public IP belongs to a host that had the address before. Default: none does. */
  readonly isForeign?: ((lease: Lease, holder: Holder | null) => boolean) | undefined
  /** The only lease that this node may write: it is taken over, if it is still as given. Default: any subnet will do. */
  readonly reserved?: Lease | undefined
  /**
   * Called as soon as the store sees that another node holds one of `previousSubnets`, also if the call fails afterwards.
   * It may be called again for the same subnet. A store that assigns subnets never calls it.
   */
  readonly onTaken?: ((subnet: Prefix, rival: Lease) => void) | undefined
  /**
   * Returns the attributes to write, given the existing lease of this node, whose MAC may have to be kept, and all leases, whose
   * MACs and keys must not be used again. A store that assigns subnets passes only the first.
   */
  attributes(existing: Lease | null, leases?: readonly Lease[]): LeaseAttributes
}

/** An entry among the leases whose content is not a lease, or whose name is not a lease key. */
export interface UnreadableEntry {
  /** The key; `null` if the name is not a lease key. */
  readonly key: LeaseKey | null
  /** Key in etcd or path of the file; any program may have written it. */
  readonly name: string
  readonly why: string
}

/** Level-triggered: all leases at a revision, own one included, in address order; or that the store is unreachable. */
export type LeaseNews =
  | {
      readonly type: 'snapshot'
      readonly revision: number
      readonly leases: readonly Lease[]
      /** Entries that do not contain a lease now; `leases` still has their last lease, if any. */
      readonly unreadable: readonly UnreadableEntry[]
      /** In the first snapshot of a store that was restored from a backup or replaced: the evidence, as a clause. */
      readonly restored?: string
      /** Why changes cannot be watched although the leases were listed: the outage continues. */
      readonly outage?: FlanneletteError
      /** The subnets that the cluster assigns to the node of the watch's own lease; absent without any. */
      readonly assigned?: LeaseKey | undefined
    }
  | { readonly type: 'disconnected'; readonly error: FlanneletteError }

/** Called with whether the store answers, and with the error of the last call to it; `null` after a success. */
export type OnStore = (isReachable: boolean, error: FlanneletteError | null) => void

export interface LeaseStore {
  /** Name for operators: `file:/run/…`, `etcd`, `memory`. */
  readonly name: string
  /** One name for each server of the store, with the key prefix. Two stores that share a name are the same store. */
  readonly locations: readonly string[]
  /** Beginning of a command with which an operator reads and writes the store; `null` if it needs none. */
  readonly client: string | null
  /**
   * True if the store is reached over a network: a start waits for it, as flanneld does. A missing local store is an
   * error of the operator.
   */
  readonly remote: boolean
  /**
   * True if the store assigns each node its subnets and knows the node by name. The node's entry is then its own whatever
   * another program writes into it, and a subnet may be any part of the network.
   */
  readonly assignsSubnets: boolean
  /** True if flanneld has been stopped wherever this daemon runs, so that the daemon may replace flanneld's device. */
  readonly replacesFlannel: boolean
  /** True if the network config is a file of this host, which can be read during an outage. Default: false. */
  readonly hasLocalConfig?: boolean | undefined
  /** Longest pause of a start between two calls that are not answered, milliseconds. Default: 1000, as with flannel. */
  readonly longestRetryMs?: number | undefined
  /** The names that the holders of the watched leases have published, as last read. Absent where leases have names. */
  readonly hostNames?: HostNames | undefined
  /** The member that has answered last, if it is none of those in `name`. */
  readonly learnedEndpoint?: string | undefined
  /** What this store publishes about this host. Absent where leases have names. */
  readonly host?: Pick<Holder, 'name' | 'machine'> | undefined
  /** True once a watch has found the store of `init` in an earlier state than this node knew. */
  readonly hasGoneBack?: boolean | undefined
  /** True if the last `readNetworkConfig` has resolved with the node's own config. */
  readonly keepsKey?: boolean | undefined
  /**
   * Resolves with the raw network config JSON. That is the node's own config while a restored etcd has one without its pre-shared key.
   * @throws FlanneletteError `config-missing` (retryable), `store-unreadable` (retryable)
   */
  readNetworkConfig(): Promise<string>
  /**
   * Resolves as soon as the store contains a network config, valid or not, and when `signal` aborts. Survives
   * outages.
   */
  awaitNetworkConfig(signal: AbortSignal): Promise<void>
  /**
   * Returns what the cluster has assigned to this node; absent or `null` where daemons choose their subnets.
   * @throws FlanneletteError `subnet-unassigned` (retryable), `store-unreadable`, `store-refused`, `usage`
   */
  readAssignment?(): Promise<Assignment | null>
  /** After `subnet-unassigned`: resolves as soon as this node has a subnet, and when `signal` aborts. Survives outages. */
  awaitAssignment?(signal: AbortSignal): Promise<void>
  /** Returns the lease that is reserved for this node's login; absent or `null` where the node may take any subnet. */
  readReservation?(): Promise<Lease | null>
  /** Returns what the holder of a lease has published about itself; absent or `null` without that. */
  readHolder?(lease: Lease): Promise<Holder | null>
  /** For the store of `init`: records that the holder of these subnets has gone for good, unless a lease has them. */
  recordDeparture?(subnets: LeaseKey): Promise<void>
  /** Asks the holder of a lease whether it runs; that takes up to `RESPONSE_TIMEOUT_MS`. Absent: `unknown`. */
  askHolder?(lease: Lease, signal: AbortSignal): Promise<HolderState>
  /** Reads `hostNames` now, for a command that does not watch. */
  readHostNames?(): Promise<HostNames | undefined>
  /**
   * Takes the assigned subnets; without an assignment the own lease, else the previous subnet if free, else a
   * random free one. All writes are compare-and-swap; a lost race is tried again.
   * @throws FlanneletteError `out-of-subnets`, `subnet-unassigned`, `lease-conflict`, `store-unreadable`
   */
  acquire(request: AcquireRequest): Promise<Lease>
  /**
   * Writes the lease again with a fresh lifetime if its key was not written since (same revision); creates it again if
   * it is gone or its key contains no lease. Attributes are written as given, a new public IP included.
   * @throws FlanneletteError `lease-conflict` when another node holds the key now, `store-unreadable`
   */
  renew(lease: Lease): Promise<Lease>
  /** Deletes the own lease. Does nothing if it is gone or belongs to another node; that is not an error. */
  release(lease: Lease): Promise<void>
  /** Returns the own lease as the store has it now, `null` when the key is gone. Called first after every reconnect. */
  read(own: Lease): Promise<Lease | null>
  /**
   * Reports first the present state, then one item per change (bursts may be merged). Ends when `signal` aborts.
   * Survives outages. A store that assigns subnets reports those of the families of `own`; without it, all.
   * With `own` the node counts as running for `askHolder`.
   */
  watch(signal: AbortSignal, own?: Lease): AsyncIterable<LeaseNews>
  /** Publishes the outcome beside the own lease, in the background. Absent in a store without a place for this. */
  publishOutcome?(outcome: ConfigOutcome): void
  /** Tells the cluster that the node forwards packets. A store without a place for this does nothing. */
  publishReady(): Promise<void>
  /** Tells the cluster why the node does not forward, until `publishReady`. Absent in a store without a place for this. */
  readonly publishUnavailable?: ((why: string) => Promise<void>) | undefined
  close(): Promise<void>
}

/** Milliseconds after which a store call fails. With a tick of 30 s, attempts are at most 60 s apart. */
export const STORE_DEADLINE_MS = 20_000

/**
 * Returns the call's result; a call to a store is never waited for without a deadline.
 * @throws FlanneletteError `store-unreadable` (retryable) when the deadline passes first
 */
export function withDeadline<T>(
  clock: Clock,
  call: Promise<T>,
  storeName: string,
  limitMs = STORE_DEADLINE_MS,
  remedy: Remedy = 'Check that the store is running, and that this host can reach it.',
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(limitMs, () => {
      const message = `store ${storeName} did not answer within ${limitMs / 1000} s`
      reject(new FlanneletteError('store-unreadable', message, { remedy, retryable: true }))
    })
    call.then(resolve, reject).finally(() => timer.cancel())
  })
}
