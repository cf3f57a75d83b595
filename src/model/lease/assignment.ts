// What a cluster assigns to a node where the daemon does not choose: in Kubernetes the podCIDRs of the Node object, and the
// addresses that the operator has annotated.
import {
  containsPrefix,
  formatPrefix,
  type Prefix,
  samePrefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import { type Lease, type LeaseKey, leaseKey } from './lease.ts'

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
export function assignedSubnets(config: NetworkConfig, { nodeName, subnets }: Omit<Assignment, 'addresses'>): LeaseKey {
  const subnetOf = (network: Prefix): Prefix => {
    const family = familyOf(network.address)
    const subnet = subnets.find(({ address }) => familyOf(address) === family)
    if (subnet === undefined) {
      const version = family === 'ipv4' ? 'IPv4' : 'IPv6'
      const remedy = `Add ${formatPrefix(network)} to --cluster-cidr of kube-controller-manager, and recreate the Node. Or set Enable${version} to false.`
      throw new FlanneletteError('config-invalid', `the Node ${nodeName} has no ${version} podCIDR`, { remedy })
    }
    refuseSubnetOutside(config, subnet, nodeName)
    return subnet
  }
  const networks = [config.ipv4, config.ipv6].flatMap((range) => range?.network ?? [])
  return networks.map(subnetOf) as [Prefix, ...Prefix[]]
}

/** @throws FlanneletteError `config-invalid` if the pod network of its family does not contain an assigned subnet */
export function refuseSubnetOutside(config: NetworkConfig, subnet: Prefix, nodeName: string): void {
  const family = familyOf(subnet.address)
  const network = config[family]?.network
  if (network === undefined || containsPrefix(network, subnet)) return
  const key = family === 'ipv4' ? 'Network' : 'IPv6Network'
  const message = `the podCIDR ${formatPrefix(subnet)} of the Node ${nodeName} lies outside ${key} ${formatPrefix(network)}`
  throw new FlanneletteError('config-invalid', message, {
    remedy: `Set ${key} in the network config to the --cluster-cidr of kube-controller-manager.`,
  })
}

/** Returns a sentence for each podCIDR whose family is not among the enabled ones. */
export function unusedPodCidrs(subnets: readonly Prefix[], enabled: readonly IpFamily[]): string[] {
  const unused = subnets.filter(({ address }) => !enabled.includes(familyOf(address)))
  return unused.map((subnet) => {
    const keys = familyOf(subnet.address) === 'ipv4' ? 'EnableIPv4 and Network' : 'EnableIPv6 and IPv6Network'
    return `the podCIDR ${formatPrefix(subnet)} has no effect: pods get no address from it until the network config sets ${keys}`
  })
}

export function areAssigned(subnets: readonly Prefix[], assignment: Assignment): boolean {
  return subnets.every((subnet) => assignment.subnets.some((one) => samePrefix(one, subnet)))
}

/** Returns whether the cluster still assigns all subnets of a lease to its node. */
export function isAssigned(lease: Lease, assignment: Assignment): boolean {
  return lease.nodeName === assignment.nodeName && areAssigned(leaseKey(lease), assignment)
}
