// The entries that the control plane passes to the fast path: an overlay prefix and the VTEP behind it.
import type { Prefix } from '../wire/prefix.ts'

/** Address of a node on the underlay: IPv4 as an unsigned 32-bit number, IPv6 as an unsigned 128-bit bigint. */
export type UnderlayAddress = number | bigint

/** The tunnel endpoint of a peer. */
export interface RemoteVtep {
  /** All addresses of a table are of the socket's family. */
  readonly underlayAddress: UnderlayAddress
  /** UDP port on which the node listens (8472 unless the network config says otherwise); 0 for IP in IP. */
  readonly port: number
  /** MAC of the node's VTEP as an unsigned 48-bit number; 0 where the encapsulation has no MACs. */
  readonly mac: number
  /** 24-bit VXLAN network identifier. */
  readonly vni: number
}

/**
 * First octet of the MAC that a userspace dataplane draws for itself. It is a hint for speed only: one kernel host in 64 has
 * it by chance, and a node keeps its MAC when it changes its dataplane.
 */
export const USERSPACE_MAC_OCTET = 0xfa

/** One overlay prefix and the VTEP behind it: the kernel's route, neighbour and FDB entry in one. */
export interface ForwardingEntry {
  readonly prefix: Prefix
  readonly vtep: RemoteVtep
}

/** Inner sources that a peer may send from. */
export interface AdmittedSource {
  readonly prefix: Prefix
  /** Underlay address of the peer; `null` if shorter prefixes are not to admit these addresses. */
  readonly peer: UnderlayAddress | null
}

/** What a table holds besides the subnets of leases. */
export interface TableAdditions {
  /** Routes of the host through peers. A route wins over a lease with the same prefix. */
  readonly routes: readonly ForwardingEntry[]
  /** Destinations that a shorter route must not cover. */
  readonly unrouted: readonly Prefix[]
  /** A peer may also send from every address that is forwarded to it. */
  readonly sources: readonly AdmittedSource[]
  /** Inner destinations outside this node's subnet: the longest prefix decides, and the later of two equal ones. */
  readonly destinations: readonly { readonly prefix: Prefix; readonly isAdmitted: boolean }[]
}

export const NO_ADDITIONS: TableAdditions = { routes: [], unrouted: [], sources: [], destinations: [] }
