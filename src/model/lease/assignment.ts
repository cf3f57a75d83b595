// What a cluster assigns to a node where the daemon does not choose: in Kubernetes the podCIDRs of the Node object, and the
// addresses that the operator has annotated.
import { containsPrefix, formatPrefix, type Prefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { LeaseKey } from './lease.ts'

/** At most one address of each family in each list. */
export interface AnnotatedAddresses {
  /** `node-public-ip`: addresses of this host, which select the underlay interface. */
  readonly local: readonly UnderlayAddress[]
  /** `public-ip-overwrite`: addresses that peers send to. They select nothing. */
  readonly published: readonly UnderlayAddress[]
}

export const NO_ANNOTATED_ADDRESSES: AnnotatedAddresses = { local: [], published: [] }

export interface Assignment {
  readonly nodeName: string
  /** At most one of each family, IPv4 first. */
  readonly subnets: LeaseKey
  readonly addresses: AnnotatedAddresses
  /** The `InternalIP` addresses of the Node. They select nothing. Default: none. */
  readonly internalAddresses?: readonly UnderlayAddress[]
}

/** Returns the assigned subnet of each pod network. @throws FlanneletteError `config-invalid` if one has none */
export function assignedSubnets(
  { ipv4, ipv6 }: NetworkConfig,
  { nodeName, subnets }: Omit<Assignment, 'addresses'>,
): LeaseKey {
  const networks = [ipv4, ipv6].flatMap((range) => range?.network ?? [])
  const subnetOf = (network: Prefix): Prefix => {
    const family = familyOf(network.address)
    const [key, version] = family === 'ipv4' ? ['Network', 'IPv4'] : ['IPv6Network', 'IPv6']
    const subnet = subnets.find(({ address }) => familyOf(address) === family)
    if (subnet === undefined) {
      const remedy = `add ${formatPrefix(network)} to --cluster-cidr of kube-controller-manager and create the Node again, or set Enable${version} to false`
      throw new FlanneletteError('config-invalid', `the Node ${nodeName} has no ${version} podCIDR`, { remedy })
    }
    if (containsPrefix(network, subnet)) return subnet
    const message = `the podCIDR ${formatPrefix(subnet)} of the Node ${nodeName} lies outside ${key} ${formatPrefix(network)}`
    throw new FlanneletteError('config-invalid', message, {
      remedy: `set ${key} to --cluster-cidr of kube-controller-manager`,
    })
  }
  return networks.map(subnetOf) as [Prefix, ...Prefix[]]
}
