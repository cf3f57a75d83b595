// A lease in the status document: text and ISO 8601 in place of numbers.
import { formatAddress, formatIpv6, formatMac, formatPrefix } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { type HostNames, hostNameOf } from '../lease/holder.ts'
import { identityInWords, type Lease, nameOf, tunnelFor } from '../lease/lease.ts'

export interface LeaseStatus {
  /** The IPv4 subnet; for a lease without one, the IPv6 subnet. */
  readonly subnet: string
  /** `null` for a lease without an IPv6 subnet. */
  readonly ipv6Subnet: string | null
  /** Identifies the node: its IPv4 address, or its IPv6 address where IPv4 is off. */
  readonly publicIp: string
  /** Underlay address of the tunnel over IPv6, `null` without such a tunnel. */
  readonly publicIpv6?: string | null
  readonly backendType: string
  /** MAC of the device that carries `subnet`; `null` if the lease has no usable MAC. */
  readonly vtepMac: string | null
  /** ISO 8601, `null` for a reservation. */
  readonly expiresAt: string | null
  readonly revision: number
  /** Name of the Kubernetes Node; absent with other stores. */
  readonly nodeName?: string
  /** The InternalIP and ExternalIP addresses of that Node; absent if the lease publishes them all. */
  readonly nodeAddresses?: readonly string[]
  /** Present if an annotation of that Node overwrites its public address. */
  readonly hasAddressOverwrite?: true
  /** With other stores, the name that the host has published; absent without one, as for flanneld. Not unique. */
  readonly hostName?: string
}

/** Memoized by lease, which is immutable: formatting ten thousand leases takes a tenth of a second. */
export const leaseStatus = memoizeByObject((lease: Lease): LeaseStatus => {
  const { attributes } = lease
  const { publicIpv6, backendType } = attributes
  const { vtepMac } = lease.tunnels[0]
  const ipv6Subnet = tunnelFor(lease, 'ipv6')?.subnet
  return {
    subnet: nameOf(lease),
    ipv6Subnet: ipv6Subnet === undefined ? null : formatPrefix(ipv6Subnet),
    publicIp: identityInWords(attributes),
    publicIpv6: publicIpv6 === null ? null : formatIpv6(publicIpv6),
    backendType,
    vtepMac: vtepMac === null ? null : formatMac(vtepMac),
    expiresAt: isoOrNull(lease.expiresAtMs),
    revision: lease.revision,
    ...nameField(lease),
  }
})

/** The fields that name the holder of a lease in a status; no field for a holder without a name. */
export function nameField(
  lease: Lease,
  hostNames?: HostNames,
): Pick<LeaseStatus, 'nodeName' | 'nodeAddresses' | 'hasAddressOverwrite' | 'hostName'> {
  const { nodeName, nodeAddresses = [], hasAddressOverwrite, attributes } = lease
  if (nodeName !== undefined) {
    // A Node may have an IPv6 address while the overlay has no IPv6.
    const isUnpublished = (address: number | bigint) =>
      address !== (typeof address === 'bigint' ? (attributes.publicIpv6 ?? address) : attributes.publicIp)
    return {
      nodeName,
      ...(nodeAddresses.some(isUnpublished) && { nodeAddresses: nodeAddresses.map(formatAddress) }),
      ...(hasAddressOverwrite && { hasAddressOverwrite }),
    }
  }
  const hostName = hostNameOf(lease, hostNames)
  return hostName === undefined ? {} : { hostName }
}

/** Returns whether the text is one of the node's underlay addresses, spelled as in the status. */
export function hasPublicAddress(node: Pick<LeaseStatus, 'publicIp' | 'publicIpv6'>, address: string): boolean {
  return address === node.publicIp || address === node.publicIpv6
}

/** ISO 8601. */
export function isoOrNull(wallMs: number | null): string | null {
  return wallMs === null ? null : new Date(wallMs).toISOString()
}
