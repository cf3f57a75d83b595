// The interface of a backend, which connects the pods of this node with those of its peers: by the userspace engine, by the
// kernel's VTEP, by routes, or by commands of the operator. docs/backends.md compares them; open-backend.ts chooses one.

import type {
  OuterDf,
  PeerTraffic,
  Prefix,
  RejectedSource,
  SourceCheckMode,
  UnderlayAddress,
  WorkerDriver,
  WorkerTraces,
} from '../../../dataplane/index.ts'
import type { Feature } from '../../../dataplane/linux.ts'
import type { PortRange } from '../../host/packet.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { Condition } from '../../model/status/conditions.ts'
import type { DataplaneName, Scheduling } from '../../model/status/daemon-status.ts'
import type { PeerPaths } from '../../model/status/peer-paths.ts'
import type { PeerState } from '../../model/status/peer-watch.ts'
import type { SessionStatus, WireguardStatus } from '../../model/status/wireguard-status.ts'
import type { LocalNode, LocalVtep, NodePlan, VtepPlan } from './node.ts'

export interface Tracer {
  /** False until the workers run. */
  readonly isStarted: boolean
  /** The workers that run at the time of the call. */
  workers(): readonly WorkerTraces[]
}

export interface PeerSession {
  /** The first of the peer's subnets that the device carries. */
  readonly subnet: string
  readonly status: SessionStatus
  /** Of the direct path. */
  readonly state: PeerState
}

/** A snapshot. Functions compute what is expensive. */
export interface BackendReport {
  readonly dataplane: DataplaneName
  /** Why `auto` chose it; `null` where the operator or the network config did. */
  readonly why: string | null
  /** What moves packets; `none` where no tunnel does. */
  readonly driver: WorkerDriver | 'kernel' | 'program' | 'none'
  /** What distinguishes flows in the underlay: `none`, `16 source ports`, … */
  readonly entropy: string
  /** The UDP source ports of tunnel packets; absent without such a tunnel, and for WireGuard. */
  readonly sourcePorts?: PortRange | undefined
  /** DF of tunnel packets. `set` for ipip, whose packets have the DF of the packets inside them. */
  readonly outerDf: OuterDf
  /** `off` for every dataplane but the engine. */
  readonly sourceCheck: SourceCheckMode
  /**
   * Conditions of the backend as a whole. A condition that stops packets is `not-ready`, and is the reason of the paths that it
   * affects. With `host-unreadable` the backend reports device, routes and entries as it could read them last.
   */
  readonly conditions: readonly Condition[]
  /**
   * By subnet of a peer. A subnet whose path is of kind `none` is pending: it could not be programmed yet, a conflicting route
   * takes all of its packets, or a condition of the backend stops them. A subnet that is not listed has its usual path.
   */
  readonly paths: PeerPaths
  readonly features: readonly Feature[]
  /** Absent without workers. */
  readonly scheduling?: Scheduling
  /** By worker: how often it has died and was replaced. */
  readonly workerRestarts: readonly number[]
  /** By worker: the kernel's ID of its thread, `null` before it runs. */
  readonly workerThreads: readonly (number | null)[]
  /** Recent sources that the source check rejected, the latest first. */
  readonly rejectedSources: readonly RejectedSource[]
  /** `null` where no steps can be recorded. */
  readonly tracer: Tracer | null
  /** By name: `outbound.packets.read`, `inbound.dropped.vni-unknown`, … */
  readonly counters: () => Readonly<Record<string, number>>
  /** By underlay address of the peer, times of monotonicClock; `null` where packets are not counted per peer. */
  readonly traffic: (() => ReadonlyMap<UnderlayAddress, PeerTraffic>) | null
  /** By underlay address of the peer: the largest inner packet that its path takes, in bytes, where that is limited. */
  readonly pathLimits: () => ReadonlyMap<UnderlayAddress, number>
  /** Settings and table of each tunnel whose workers run. */
  readonly engines: () => readonly EngineState[]
  /** Set by the backend `wireguard`, whose sessions decide the states of peers. */
  readonly wireguard?: { readonly status: WireguardStatus; readonly sessionsOf: (peer: Lease) => PeerSession[] }
}

/** What a backend that changes things outside its host must know beside its peers. */
export interface LeaseStanding {
  /** True if the store answers and confirms the own lease, so that the peers are up to date. */
  readonly isCurrent: boolean
  readonly isOwnExpired: boolean
  /** Subnets of the leases that are left out or unreadable: nodes may use them, although they are no peers. */
  readonly unusedSubnets: readonly Prefix[]
}

export interface Backend<Plan = NodePlan, Node = LocalNode> {
  /**
   * Checks as far as possible that `start` will succeed, before a lease is acquired: a node that cannot start must not write to
   * the store. Changes nothing on the host that outlives the process; `start` uses what this has opened, and `stop` closes it.
   * Resolves with the backend data of the lease, a JSON value; with `undefined` where that is a VTEP's MAC or nothing; with the
   * public key for WireGuard.
   * @throws FlanneletteError port-busy, device-foreign, device-busy, network-overlap, tun-unavailable, driver-unavailable,
   * not-permitted
   */
  prepare(plan: Plan): Promise<unknown>
  /** Makes a new WireGuard key between `prepare` and `start`, which stores it. Returns the public key. */
  replaceKey?(): string
  /** Creates device, address, routes and sockets, after `prepare`. @throws FlanneletteError as `prepare`, and `host-command` */
  start(node: Node): Promise<void>
  /**
   * Takes the underlay address, interface and MTU of `node`, after `start`. Device, overlay address, routes and peers stay; a
   * change of the MTU loses no packets. After a failure the previous state is in force, or the next call repairs it.
   * @throws FlanneletteError as `start`
   */
  update(node: Node): Promise<void>
  /**
   * Forwards to these peers from now on. `peers` is the whole set, without the own lease and unusable ones. Resolves with the
   * generation of the resulting table.
   */
  setPeers(peers: readonly Lease[], cause: string): Promise<number>
  /** With `false`, all peers take the tunnel in spite of `DirectRouting`. Absent where no peer is reached directly. */
  allowDirectRoutes?(isAllowed: boolean): void
  /** Checks soon what no event reports; called at SIGHUP. Absent where watches report every change. */
  resync?(): void
  /** Stops forwarding. `keep` leaves device, address and routes for the next start. May be called more than once. */
  stop(mode: 'keep' | 'remove'): Promise<void>
  /** Empty before the start; counters outlive a stop. */
  report(): BackendReport
}

export type TunnelBackend = Backend<VtepPlan, LocalVtep>
