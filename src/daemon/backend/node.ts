// The node as its backend knows it: a plan before the lease is acquired, then the node with its lease. What differs per overlay
// device or per address family is an entry of a list, IPv4 first. Addresses are unsigned numbers, those of IPv6 bigints.

import type { Ipv4Prefix, Ipv6Prefix, Prefix, UnderlayAddress } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import type { BackendType } from '../../config/backend-rows.ts'
import { ENCAPSULATIONS, type Encapsulation } from '../../config/encapsulations.ts'
import type { SubnetRange } from '../../config/subnet-range.ts'
import type { PublicAddresses } from '../../model/lease/lease.ts'

export interface NodePlan {
  readonly backend: BackendType
  readonly encapsulation: Encapsulation
  /** 0 where the encapsulation has none. */
  readonly vni: number
  /** UDP port on which this node receives and to which peers send; 0 for none. */
  readonly port: number
  readonly underlayInterface: string
  /** The loopback device that holds an underlay address. Default: the interface has the addresses. */
  readonly underlayLoopback?: string | undefined
  /** One for each overlay device; for a backend without devices one for each underlay address. */
  readonly tunnels: readonly [PlannedTunnel, ...PlannedTunnel[]]
  /** Pod networks that no tunnel carries: IPv6 with plain UDP. Default: none. */
  readonly untunnelled?: readonly PlannedNetwork[]
  /** Peers on the same link are reached by routes, without the tunnel. Default: they are not. */
  readonly directRouting?: boolean
  /** The IPv4 subnets that nodes choose from, for the backends of clouds. Default: the store assigns the subnets. */
  readonly subnetRange?: SubnetRange<Ipv4Prefix> | undefined
  /** `Backend.GBP`: marks of packets cross the tunnel (draft-smith-vxlan-group-policy). Default: they do not. */
  readonly groupPolicy?: boolean
  /** `Backend.Learning`: the kernel's device learns MACs from the packets that it receives. Default: it does not. */
  readonly learning?: boolean
  /** `Backend.Hub` is set, so a node may forward between its peers. Default: none does. */
  readonly hasHub?: true
}

export interface PlannedTunnel {
  /** `flannel.<VNI>`, `flannel-v6.<VNI>` over IPv6, `flannel0` for plain UDP; empty where the backend has no device. */
  readonly deviceName: string
  /** Address of the underlay interface, to which sockets are bound. */
  readonly underlayAddress: UnderlayAddress
  /** UDP port of this tunnel. Default: that of the node. */
  readonly port?: number
  /** MTU of the device: MTU of the underlay − overhead. */
  readonly mtuBytes: number
  readonly networks: readonly PlannedNetwork[]
}

export interface PlannedNetwork {
  readonly family: IpFamily
  readonly network: Prefix
}

export interface LocalNode extends NodePlan {
  readonly tunnels: readonly [LocalTunnel, ...LocalTunnel[]]
  readonly untunnelled?: readonly LocalNetwork[]
  /** Those of the lease at the start; set for WireGuard, which chooses the family of each peer by them. */
  readonly publicAddresses?: PublicAddresses
}

export interface LocalTunnel extends PlannedTunnel {
  /** 48-bit MAC of the device; 0 where the encapsulation has no MACs. */
  readonly mac: number
  readonly networks: readonly LocalNetwork[]
}

export type LocalNetwork = FamilyNetwork<'ipv4', Ipv4Prefix> | FamilyNetwork<'ipv6', Ipv6Prefix>

interface FamilyNetwork<Family extends IpFamily, P extends Prefix> {
  readonly family: Family
  readonly network: P
  /** Subnet of this node. Its first address is the overlay address, on the device as /32 or /128. */
  readonly subnet: P
}

/** One tunnel with the properties that all tunnels of the node share. */
export type VtepPlan = Omit<NodePlan, 'tunnels'> & PlannedTunnel & OtherTunnel
export type LocalVtep = Omit<LocalNode, 'tunnels'> & LocalTunnel & OtherTunnel

interface OtherTunnel {
  /** The underlay address of the node's tunnel over the other family; absent on a node with one tunnel. */
  readonly otherAddress?: UnderlayAddress
}

export function mapTunnels<From, To>(
  tunnels: readonly [From, ...From[]],
  change: (tunnel: From, index: number) => To,
): [To, ...To[]] {
  return tunnels.map(change) as [To, ...To[]]
}

/** Each tunnel of a plan or a node, with the shared properties. */
export function vtepsOf<Node extends NodePlan>({ tunnels, ...shared }: Node) {
  return tunnels.map((tunnel: Node['tunnels'][number]) => {
    const other = tunnels.find((candidate) => candidate !== tunnel)
    return {
      ...shared,
      ...tunnel,
      port: tunnel.port ?? shared.port,
      ...(other && { otherAddress: other.underlayAddress }),
    }
  })
}

/** All networks in which pods of the node have addresses, with their subnets. */
export function leasedNetworks(node: LocalNode): LocalNetwork[] {
  return [...localNetworks(node), ...(node.untunnelled ?? [])]
}

/** A pod has one interface for both families, so its packets must fit through each tunnel. */
export function podMtuBytes({ tunnels }: NodePlan): number {
  return Math.min(...tunnels.map(({ mtuBytes }) => mtuBytes))
}

export function localNetworks({ tunnels }: LocalNode): LocalNetwork[] {
  return tunnels.flatMap(({ networks }) => networks)
}

/** The network of a family and this node's subnet of it; `undefined` where that family is not carried. */
export function networkFor<Family extends IpFamily>(
  networks: readonly LocalNetwork[],
  family: Family,
): Extract<LocalNetwork, { family: Family }> | undefined {
  return networks.find((local): local is Extract<LocalNetwork, { family: Family }> => local.family === family)
}

/**
 * Whether the overlay device stays when the daemon ends. That of a tunnel which the kernel lacks does not: flanneld would
 * create `flannel1` beside `flannel0`, and the route into the stale device would take all packets.
 */
export function outlivesDaemon({ encapsulation }: Pick<NodePlan, 'encapsulation'>): boolean {
  const { engine, linkKind } = ENCAPSULATIONS[encapsulation]
  return engine === null || linkKind !== null
}

export function isOverIpv6({ underlayAddress }: Pick<PlannedTunnel, 'underlayAddress'>): boolean {
  return typeof underlayAddress === 'bigint'
}
