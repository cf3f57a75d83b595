// Determines which subnets of a peer lie behind which VTEP of one tunnel device. Both our engine and the kernel's
// forwarding entries are derived from this reading of leases.

import type { ForwardingEntry, Prefix, UnderlayAddress } from '../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import type { Encapsulation } from '../../config/encapsulations.ts'
import { ENCAPSULATIONS } from '../../config/encapsulations.ts'
import { type Lease, type Tunnel, tunnelFor } from './lease.ts'

/** The networks that a tunnel device of this node carries, by family. */
export interface Carrier {
  readonly networks: readonly { readonly family: IpFamily }[]
}

/** A tunnel device of this node. */
export interface OwnTunnel extends Carrier {
  readonly encapsulation: Encapsulation
  readonly underlayAddress: UnderlayAddress
}

export interface PeerVtep {
  readonly subnets: readonly Prefix[]
  /** 0 where the encapsulation has no MACs. */
  readonly mac: number
  readonly underlayAddress: UnderlayAddress
}

/** Returns `null` for a lease without a subnet behind this device, or without a VTEP that packets can be sent to. */
export function peerVtep(lease: Lease, local: OwnTunnel): PeerVtep | null {
  const tunnel = tunnelFor(lease, familyOf(local.underlayAddress))
  const mac = ENCAPSULATIONS[local.encapsulation].nextHop === 'vtep-mac' ? (tunnel?.vtepMac ?? null) : 0
  const underlayAddress = tunnel?.publicAddress ?? null
  if (mac === null || underlayAddress === null) return null
  return { subnets: carriedTunnels(lease, local).map(({ subnet }) => subnet), mac, underlayAddress }
}

/** The gateway of a route through the entry's peer: the first address of its subnet, or with IP in IP its host. */
export function gatewayTo(
  { prefix, vtep }: ForwardingEntry,
  { encapsulation }: Pick<OwnTunnel, 'encapsulation'>,
): UnderlayAddress {
  return ENCAPSULATIONS[encapsulation].protocol === 'ipip' ? vtep.underlayAddress : prefix.address
}

/** The tunnels of a lease whose family this node carries by the device. */
export function carriedTunnels({ tunnels }: Lease, { networks }: Carrier): readonly Tunnel[] {
  return tunnels.filter((tunnel) => networks.some(({ family }) => family === tunnel.family))
}

/** Forwarding table entries for peers. All nodes of a network share port and VNI. */
export function forwardingEntries(
  peers: readonly Lease[],
  local: OwnTunnel & { readonly port: number; readonly vni: number },
): ForwardingEntry[] {
  return peers.flatMap((peer) => {
    const behind = peerVtep(peer, local)
    if (behind === null) return []
    const { subnets, mac, underlayAddress } = behind
    const vtep = { underlayAddress, port: local.port, mac, vni: local.vni }
    return subnets.map((prefix) => ({ prefix, vtep }))
  })
}
