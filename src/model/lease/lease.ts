// A lease: a node's claim on its subnets until it expires. Names follow flannel. The values of one address family are
// one entry in the list of tunnels.
import {
  formatAddress,
  formatPrefix,
  type Ipv4Prefix,
  type Ipv6Prefix,
  type Prefix,
  samePrefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { memoizeByObject } from '../../base/memoize.ts'

/** The value of a lease: the attributes that a node publishes. */
export interface LeaseAttributes {
  /** Unsigned 32-bit IPv4 address that peers send to; 0 when IPv4 is off. */
  readonly publicIp: number
  /** Unsigned 128-bit IPv6 address that peers with a tunnel over IPv6 send to; `null` when unset. */
  readonly publicIpv6: bigint | null
  /** `vxlan`, `host-gw`, …; empty for the `udp` and `alloc` backends, as flannel writes it. */
  readonly backendType: string
  /**
   * Raw JSON value, absent when the lease has none: the backend data of another backend must survive a rewrite
   * unchanged.
   */
  readonly backendData?: unknown
  readonly backendV6Data?: unknown
}

/** A subnet of the node, and the end of the tunnel that receives packets for it. */
export type Tunnel = FamilyTunnel<'ipv4', number> | FamilyTunnel<'ipv6', bigint>

interface FamilyTunnel<F extends IpFamily, Address> {
  readonly family: F
  readonly subnet: { readonly address: Address; readonly length: number }
  /** Address of that family that peers send to; `null` if packets go through the tunnel of the other family. */
  readonly publicAddress: Address | null
  /** MAC in the backend data of that family; `null` if there is no usable unicast MAC. */
  readonly vtepMac: number | null
}

export interface Lease {
  /** One entry for each address family in which the node has a subnet, IPv4 first. */
  readonly tunnels: readonly [Tunnel, ...Tunnel[]]
  /** The value as the store holds it. Use `makeLease` to change it: the tunnels are derived from it. */
  readonly attributes: LeaseAttributes
  /** Wall-clock milliseconds at which the lease expires; `null` for a lease that never expires (a reservation). */
  readonly expiresAtMs: number | null
  /** The store's modification counter of this key, for compare-and-swap. Opaque but ordered. */
  readonly revision: number
  /** The Kubernetes Node whose podCIDRs the subnets are; it identifies the node there. Absent in other stores. */
  readonly nodeName?: string
  /**
   * Addresses of the Kubernetes Node (`status.addresses`), from which it may send through the tunnel. They are never
   * written to a store. Absent in other stores.
   */
  readonly nodeAddresses?: readonly UnderlayAddress[]
  /** Present if the Node has the annotation `public-ip-overwrite`, or without IPv4 `public-ipv6-overwrite`. It is not persisted. */
  readonly hasAddressOverwrite?: true
}

/** Addresses of one Node that are used: each is an entry in the forwarding table of every peer. */
export const MAX_NODE_ADDRESSES = 32

/** The subnets of a lease, IPv4 first. They are its key in the store. */
export type LeaseKey = readonly [Prefix, ...Prefix[]]

/** The pod networks; `null` for a family that the node does not carry. */
export interface PodNetworks {
  readonly network: Ipv4Prefix | null
  readonly ipv6Network: Ipv6Prefix | null
}

/** The address that peers send to. */
export type PublicAddresses = Pick<LeaseAttributes, 'publicIp' | 'publicIpv6'>

export function leaseKey({ tunnels }: Lease): LeaseKey {
  return tunnels.map(({ subnet }) => subnet) as [Prefix, ...Prefix[]]
}

/** Returns the tunnel for packets of a family; `undefined` when the node has no subnet of that family. */
export function tunnelFor<F extends IpFamily>(
  { tunnels }: Lease,
  family: F,
): Extract<Tunnel, { family: F }> | undefined {
  return tunnels.find((tunnel): tunnel is Extract<Tunnel, { family: F }> => tunnel.family === family)
}

/** The pod network of a family. */
export function networkOf({ network, ipv6Network }: PodNetworks, family: IpFamily): Prefix | null {
  return family === 'ipv4' ? network : ipv6Network
}

/** Name of a lease: its IPv4 subnet `10.244.1.0/24`, or the IPv6 subnet if it has no other. */
export function nameOf({ tunnels }: Lease): string {
  return formatPrefix(tunnels[0].subnet)
}

/** Returns whether both are leases for one subnet. The first subnet decides; a second IPv6 subnet is ignored. */
export function sameSubnet(a: Lease, b: Lease): boolean {
  return samePrefix(a.tunnels[0].subnet, b.tunnels[0].subnet)
}

/** Returns whether the lease has exactly this key. */
export function hasKey({ tunnels }: Lease, key: LeaseKey): boolean {
  return tunnels.length === key.length && tunnels.every(({ subnet }, index) => samePrefix(subnet, key[index]!))
}

/**
 * The identity of a node: its IPv4 address, as with flannel, or its IPv6 address where IPv4 is off (there flannel takes
 * all nodes for the node with the address 0.0.0.0).
 */
export function identityOf({ publicIp, publicIpv6 }: PublicAddresses): UnderlayAddress {
  return publicIp === 0 && publicIpv6 !== null ? publicIpv6 : publicIp
}

/** The identity as text. */
export function identityInWords(addresses: PublicAddresses): string {
  return formatAddress(identityOf(addresses))
}

/** The node that holds a lease, for operators: its name where the store has names, else its public address. */
export function holderOf({ nodeName, attributes }: Lease): string {
  return nodeName ?? identityInWords(attributes)
}

/** Returns whether one node holds both leases. A name counts before the address, which another program may edit. */
export function sameHolder(a: Lease, b: Lease): boolean {
  return (a.nodeName ?? identityOf(a.attributes)) === (b.nodeName ?? identityOf(b.attributes))
}

/** Each subnet as text: `10.244.1.0/24`, `fd00:1::/64`. Memoized: each status and each metrics scrape asks for all peers. */
export const subnetTexts = memoizeByObject((lease: Lease): readonly string[] => leaseKey(lease).map(formatPrefix))

/** `10.244.1.0/24 and fd00:1::/64` */
export function subnetsInWords(lease: Lease): string {
  return subnetTexts(lease).join(' and ')
}
