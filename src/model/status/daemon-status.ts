// The status document of a daemon, version 1: the content of its local socket and of status.json. Fields are added,
// never renamed, and incompatible changes increment `version`. docs/status.schema.json describes it for other programs.

import type { SourceCheckMode, WorkerDriver } from '../../../dataplane/index.ts'
import type { FeatureName } from '../../../dataplane/linux.ts'
import type { Remedy } from '../../base/remedy.ts'
import type { PortRange } from '../../host/packet.ts'
import type { ConditionStatus } from './condition-status.ts'
import type { ConditionCode } from './conditions.ts'
import type { Launch } from './launch.ts'
import type { LeaseStatus } from './lease-status.ts'
import type { AgentState, HealthCheckName } from './node-state.ts'
import type { PeerState } from './peer-watch.ts'
import type { SetupRole } from './setup-role.ts'
import type { UnreadableLeases } from './unreadable-leases.ts'
import type { SessionStatus, WireguardStatus } from './wireguard-status.ts'

/**
 * `routes`: the kernel's routing forwards packets. `none`: the daemon forwards nothing. `commands`: the operator's
 * commands set up forwarding. `wireguard`: WireGuard's devices, of the kernel or of a program as `driver` says.
 * `cloud`: the routes of the cloud's network forward packets.
 */
export type DataplaneName = 'userspace' | 'kernel' | 'routes' | 'cloud' | 'none' | 'commands' | 'wireguard'

/** How the workers of the userspace dataplane get their CPU time. */
export interface Scheduling {
  /** Threads for each overlay device. */
  readonly workers: number
  /** As the kernel has granted it. */
  readonly priority: 'normal' | 'realtime'
  /** Microseconds for which a worker polls after a packet. */
  readonly busyPollUs: number
  /** True if workers poll by `--busy-poll auto`. */
  readonly adaptivePolling?: boolean
}

export interface DaemonStatus {
  readonly version: 1
  /** Time at which this state began, ISO 8601. */
  readonly since: string
  readonly pid: number
  /** How the daemon was started; a stored status may lack it. */
  readonly launch?: Launch
  /** Present if `init` or `join` has made the node. */
  readonly setupRole?: SetupRole
  readonly state: AgentState
  readonly dataplane: DataplaneName
  /** Reason for which the daemon chose this dataplane; `null` if the operator chose it. */
  readonly dataplaneWhy: string | null
  /** Header fields by which the underlay can distinguish flows. */
  readonly entropy: string
  /** The UDP source ports of the first tunnel; absent without one, and for WireGuard. */
  readonly sourcePorts?: PortRange
  readonly driver: WorkerDriver | 'kernel' | 'program' | 'none'
  /** DF of tunnel packets. */
  readonly outerDf: 'clear' | 'set'
  /** `off` unless the dataplane is `userspace`; absent for flanneld. */
  readonly sourceCheck?: SourceCheckMode
  /** Absent unless the dataplane is `userspace`. */
  readonly scheduling?: Scheduling
  /** Kernel features that the driver can use, by name; see dataplane/io/feature.ts. */
  readonly features: Readonly<Partial<Record<FeatureName, { readonly on: boolean; readonly why: string }>>>
  /**
   * `why`: the reason for which the store cannot be reached, as a clause with the store's name, or the event that a
   * start waits for; else empty.
   */
  readonly store: {
    readonly name: string
    readonly reachable: boolean
    readonly why: string
    /** `kubectl`, or `etcdctl` with the daemon's endpoints and TLS files; absent for other stores. */
    readonly client?: string
    /** The member of etcd that has answered last, if the daemon has learned of it and its options do not name it. */
    readonly learnedEndpoint?: string
  }
  readonly node: {
    /** `Backend.Type`; a stored status may lack it. Read it through `backendOf`. */
    readonly backend?: string
    readonly device: string
    readonly vni: number
    readonly port: number
    readonly mac: string
    readonly underlayInterface: string
    readonly underlayAddress: string
    readonly overlayAddress: string
    readonly network: string
    /** `null` when the node carries IPv4 only. */
    readonly overlayIpv6: string | null
    readonly ipv6Network: string | null
    readonly mtu: number
    /** The separate device of IPv6, `null` without one. */
    readonly ipv6Device?: {
      readonly device: string
      readonly mac: string
      readonly underlayAddress: string
      readonly mtu: number
      /** Present if it differs from the port of the first device. */
      readonly port?: number
    } | null
  } | null
  /** Present with the backend `wireguard`. */
  readonly wireguard?: WireguardStatus
  readonly lease:
    | (LeaseStatus & { readonly state: string; readonly renewedAt: string | null; readonly renewsAt: string | null })
    | null
  /** Forwarding table: its generation, and its peers in address order. */
  readonly generation: number
  readonly peers: readonly PeerStatus[]
  /** Peers with a pending subnet, whose `way` is `none`. */
  readonly pendingPeers: number
  /** `--peer-keepalive`, 0 for off; absent for flanneld. The traffic of peers includes keepalives. */
  readonly keepaliveSeconds?: number
  /** By descending severity. */
  readonly conditions: readonly ConditionStatus[]
  /** Number of further conditions that are not listed. */
  readonly moreConditions?: number
  readonly leftOut: readonly {
    readonly subnet: string
    readonly publicIp: string
    readonly nodeName?: string
    readonly hostName?: string
    /** For the reason `incompatible-backend`: the backend in its lease, which is empty for `udp`. */
    readonly backendType?: string
    readonly reason: string
    readonly detail: string
  }[]
  readonly conflicts: readonly string[]
  /** Entries of the store that are not leases. */
  readonly unreadableLeases?: UnreadableLeases
  /** `null` if no health server runs. */
  readonly health: Health | null
  /** Message of the condition about missing rules and routes on the host; `null` without it. */
  readonly hostProblem: string | null
  /** Sources that the source check rejected most recently, the latest first, at most 32. */
  readonly offenders: readonly {
    readonly outerSource: string
    readonly innerSource: string
    readonly reason: string
    readonly packets: number
    /** ISO 8601. */
    readonly lastSeen: string
  }[]
  readonly counters: Readonly<Record<string, number>>
}

/** Packets between this node and a peer since the peer was added; times in ISO 8601, `null` for never. */
export interface TrafficStatus {
  readonly sentPackets: number
  readonly sentBytes: number
  readonly lastSent: string | null
  readonly receivedPackets: number
  readonly receivedBytes: number
  readonly lastReceived: string | null
}

/** The path to a subnet of a peer. */
export interface PathStatus {
  readonly subnet: string
  /** `none`: the subnet is pending. */
  readonly way: 'tunnel' | 'direct' | 'none'
  /** Message of the reason; empty without a reason. */
  readonly why: string
  /** Code of the reason in the table of conditions, `null` without a reason; a stored status may lack it. */
  readonly code?: ConditionCode | null
  /** `null` or absent without a remedy. */
  readonly remedy?: Remedy | null
}

export interface PeerStatus extends LeaseStatus {
  /** The VNI of its lease; present if it differs from that of this node. */
  readonly vni?: number
  /** `null` if nothing is known: a direct route, or the kernel dataplane without keepalives. */
  readonly state: PeerState | null
  /**
   * Largest packet of pods that reaches the peer without fragmentation, in bytes; `null` unless the path is known to
   * have a smaller MTU.
   */
  readonly pathMtu: number | null
  readonly traffic: TrafficStatus | null
  /** With the backend `wireguard`, which counts no packets: one entry for each device that has the peer. */
  readonly sessions?: readonly SessionStatus[]
  /** The path to each subnet, and its reason; `null` if there is only one path for all packets. */
  readonly ways: readonly PathStatus[] | null
}

export interface HealthCheck {
  readonly name: HealthCheckName
  readonly ok: boolean
  readonly about: string
}

export interface Health {
  /** True if the process works: a restart would change nothing. */
  readonly live: boolean
  /** True if packets of pods are forwarded as they should. */
  readonly ready: boolean
  readonly checks: readonly HealthCheck[]
  /** Conditions that need attention although the node forwards packets. */
  readonly notes: readonly string[]
}

export interface StatusFound {
  /** True if the daemon answered; false if the status is the last one that it wrote. */
  readonly isLive: boolean
  readonly status: DaemonStatus
}
