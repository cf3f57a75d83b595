// A scenario: all that determines a simulated cluster, as plain JSON. Equal scenarios give equal packets, steps and times.
//
// The whole state consists of a setup, a random seed and a list of actions. So it fits into a URL, and the playground steps
// back by replaying all actions but the last. Anyone can write such a link, so every field is checked, and the work that a link
// can cause is limited. An old link must still lose the same packets, so the number and the order of the random draws must
// never change.

import type { SourceCheckMode } from '../../../dataplane/index.ts'
import type { LeaseRow } from '../../tools/web/cluster.ts'

/** The backends that the simulation has, each with the name of its tunnel device. `N` stands for the VNI. */
export const SIMULATED_DEVICES = { vxlan: 'flannel.N', udp: 'flannel0', 'host-gw': '' } as const

export type SimulatedBackend = keyof typeof SIMULATED_DEVICES

export interface Scenario {
  readonly setup: Setup
  /** Determines the VTEP MACs and the fate of packets on faulty links; in an exercise also the addresses and the fault. */
  readonly seed: number
  readonly actions: readonly Action[]
}

/** Hosts are named as in the lab: `host1` has the pods `pod1.1` and `pod1.2`. IPv4 only. */
export interface Setup {
  readonly hosts: number
  readonly encapsulation: SimulatedBackend
  /** Hosts whose VTEP is a device of the kernel; only with vxlan. */
  readonly kernel?: readonly string[]
  /** Hosts on a second link, with a router between both links. */
  readonly routed?: readonly string[]
  /** Hosts on one link reach each other's pods by routes; only with vxlan. */
  readonly directRouting?: boolean
  /** The exercise whose fault is present from the start. */
  readonly exercise?: string
}

/** Each action runs until no packet is in flight. Absent fields of a change keep their values. */
export type Action =
  | Send
  /** Restarts the engine of a host with other settings. A new MAC is not published until `renew-lease`. */
  | ({ readonly kind: 'configure'; readonly host: string } & Partial<HostSettings>)
  /** Overwrites fields of the host's lease in the store; the host keeps its real subnet, address and MAC. */
  | ({ readonly kind: 'edit-lease'; readonly host: string } & Partial<LeaseFields>)
  | { readonly kind: 'expire-lease'; readonly host: string }
  /** The host publishes its real subnet, address and MAC. */
  | { readonly kind: 'renew-lease'; readonly host: string }
  /** Changes the underlay in one direction between two hosts; `*` stands for every host. */
  | ({ readonly kind: 'link'; readonly from: string; readonly to: string } & Partial<LinkSettings>)
  /** Sets the source address of the traffic that a pod starts. */
  | { readonly kind: 'pod-source'; readonly pod: string; readonly address: string }

/** `icmp` is a ping, `tcp` a handshake, `udp` a datagram that the receiver echoes. */
export interface Send {
  readonly kind: 'send'
  readonly protocol: 'icmp' | 'tcp' | 'udp'
  /** The name of a pod or a host. */
  readonly from: string
  /** The name of a pod or a host, or an address. A host stands for its underlay address, which needs no tunnel. */
  readonly to: string
  /** Length of the IP packet. For `tcp`: of one data segment behind the handshake; none up to 40. */
  readonly sizeBytes: number
  /** Number of exchanges that start together. Default: 1. */
  readonly count?: number
  /** Clears DF: the sending host fragments what exceeds its MTU. Default: false. */
  readonly mayFragment?: boolean
  /** Only a question of Why sets it, so no link holds it. The servers listen on every port. */
  readonly destinationPort?: number | undefined
}

export interface HostSettings {
  readonly mtuBytes: number
  readonly vni: number
  /** The UDP port on which the host listens, and to which it sends. */
  readonly port: number
  readonly sourceCheck: SourceCheckMode
  readonly mac: string
}

export type LeaseFields = Pick<LeaseRow, 'subnet' | 'publicIp' | 'mac'>

export interface LinkSettings {
  readonly lossPercent: number
  readonly duplicatePercent: number
  /** Share of datagrams that are delayed, so that later ones overtake them. */
  readonly reorderPercent: number
  /** Share of datagrams in which one bit is flipped; the outer UDP checksum is taken to be absent. */
  readonly corruptPercent: number
  /** True if the firewall of the receiving host drops the UDP port of the tunnel. */
  readonly isBlocked: boolean
  /** Longer outer IP packets vanish without an ICMP error. */
  readonly mtuBytes: number
}

export const HEALTHY_LINK: LinkSettings = {
  lossPercent: 0,
  duplicatePercent: 0,
  reorderPercent: 0,
  corruptPercent: 0,
  isBlocked: false,
  mtuBytes: 1500,
}

/** The least and the greatest value of each integer. */
export const RANGES = {
  hosts: [2, 8],
  seed: [0, 0xffff_ffff],
  sizeBytes: [28, 65535],
  count: [1, 100],
  mtuBytes: [576, 9000],
  vni: [1, 0xff_ffff],
  port: [1, 65535],
  percent: [0, 100],
} as const

export const DEFAULT_SCENARIO: Scenario = { setup: { hosts: 3, encapsulation: 'vxlan' }, seed: 1, actions: [] }
