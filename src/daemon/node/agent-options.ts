// Options of a node agent. Everything that uses the host is passed in, so that tests can replace it.

import type { Prefix, UnderlayAddress } from '../../../dataplane/index.ts'
import type { ChangeSignal } from '../../base/change-signal.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { FirewallMode } from '../../host/firewall/rules.ts'
import type { UnderlayInterface, UnderlayRequest } from '../../host/underlay/choice.ts'
import type { LeaseStore } from '../../model/lease/lease-store.ts'
import type { StateDirectory } from '../../model/state/state-directory.ts'
import type { Condition } from '../../model/status/conditions.ts'
import type { DataplaneName } from '../../model/status/daemon-status.ts'
import type { Backend, BackendReport } from '../backend/backend.ts'
import type { LocalNode, NodePlan } from '../backend/node.ts'
import type { ChangedNetwork } from '../rollout/firewall-check.ts'
import type { Rollout } from '../rollout/rollout.ts'
import type { InheritedNode } from './inherited-node.ts'
import type { UnderlayWatch } from './underlay-follower.ts'

/** Firewall rules and routes on the host that do not belong to the backend. */
export interface HostWork {
  /** Resolves once they are in place, or the reason is logged. */
  start(node: LocalNode, mode: FirewallMode): Promise<void>
  /** Logs the rules of the host that drop the packets of pods. Call it after the start, which it would slow down. */
  warnOfDrops?(node: LocalNode): Promise<void>
  stop(mode: 'keep' | 'remove'): Promise<void>
  /** Checks rules and routes soon, without waiting for the interval. */
  resync(): void
  /** What is missing on the host. */
  conditions(): readonly Condition[]
}

/** What keeps strangers away from the pods, and the packets of pods off the default route. */
export interface AccessWork {
  /** For a start that may fail or wait: adds the unreachable route of this config. Never rejects. */
  guard(config: NetworkConfig): Promise<void>
  /** Called once the peers are known, or will not be. Resolves when the node is closed, or the reason is logged. */
  start(config: NetworkConfig): Promise<void>
  /** With `true`, peers may send without the tunnel although this node's config has no `DirectRouting`. */
  expectDirectPeers(isExpected: boolean): void
  stop(mode: 'keep' | 'remove'): Promise<void>
  resync(): void
  conditions(): readonly Condition[]
}

export interface PlannedStart extends ChangedNetwork {
  /** The subnets in subnet.env, which may be those of flanneld. */
  readonly published: readonly Prefix[]
}

export interface AgentOptions {
  readonly store: LeaseStore
  /** Makes the backend of the network config. @throws FlanneletteError `not-permitted`, `host-command` */
  readonly openBackend: (config: BackendConfig) => Promise<Backend>
  /** Reported until the backend is open. */
  readonly unopenedBackend: BackendReport
  readonly state: StateDirectory
  /** The node of the running daemon that this one replaces. Default: no daemon runs. */
  readonly inherited?: InheritedNode | undefined
  /** Default: a start with a changed config that fails stays failed. */
  readonly rollout?: Rollout
  /** Rejects if a changed config would cut pods off, which no trial notices. Default: it is not checked. */
  readonly checkFirewallChange?: (change: ChangedNetwork) => Promise<void>
  /** `--allow-extension`. Default: false. */
  readonly allowsExtension?: boolean
  readonly hostWork: HostWork
  /** Default: the node stays open. */
  readonly access?: AccessWork
  /** Rejects if closing the node would cut off a present connection. Default: it is not checked. */
  readonly checkClients?: (plan: PlannedStart, dataplane: DataplaneName) => Promise<void>
  readonly clock: Clock
  readonly log: Log
  /** Signals that the report may have changed; the agent signals new leases. Default: the report is polled. */
  readonly changes?: ChangeSignal
  /** Numbers in [0, 1). */
  readonly random: () => number
  /** Chooses the underlay interface by the flags. @throws FlanneletteError `interface-unsuitable` */
  readonly selectUnderlay: (request: UnderlayRequest) => Promise<UnderlayInterface>
  /** Reports changes of the underlay. Default: they are not followed. */
  readonly underlayWatch?: UnderlayWatch
  /** Returns whether a working interface of this host has the address. Default: a start waits for no link. */
  readonly hasAddress?: (address: string) => boolean
  /** Resolves with whether another host has an address. Default: it may have. */
  readonly answersPing?: (address: UnderlayAddress) => Promise<boolean>
  /** Claims the public address on this host. @throws FlanneletteError `device-busy` when another daemon has it */
  readonly claimIdentity: (publicIp: UnderlayAddress) => Promise<void>
  /**
   * Records for other daemons of this host which devices, ports and networks this one uses. Default: no other daemon runs.
   * @throws FlanneletteError `device-busy`, `port-busy`, `network-overlap` when another daemon uses one of them
   */
  readonly claimResources?: (plan: NodePlan, dataplane: DataplaneName) => Promise<void>
  /** `--public-ip` and `--public-ipv6`: addresses for the own lease in place of those of the underlay interface. */
  readonly publicAddresses: readonly UnderlayAddress[]
  /** Names of the tunnel flags that the operator has set. Default: none. */
  readonly tunnelFlags?: readonly string[]
  /** Those of them that affect only tunnels over UDP. Default: none. */
  readonly udpFlags?: readonly string[]
  readonly subnetFile: string
  /** File for Docker options made from subnet.env. Default: none is written. */
  readonly dockerOptsFile?: string
  readonly renewMarginMs: number
  /** Interval at which the published files and the config in the store are checked. */
  readonly resyncMs: number
  /** Value of FLANNEL_IPMASQ: whether the daemon masquerades instead of the container engine. */
  readonly ipMasq: boolean
}
