// The address families as data, and the networks and underlay addresses that a node has in each.
import { type Prefix, parseIpAddress, parseIpv6Prefix, parsePrefix } from '../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { underlayFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { chooseAnotherInterface } from '../../model/status/setup-remedies.ts'
import type { NodeView } from './node-view.ts'
import { leaseSubnets } from './path.ts'

/** Files and programs by which operators read and change the settings of a family. */
export const FAMILY_TOOLS = {
  ipv4: {
    networkKey: 'Network',
    showRoutes: ['ip', 'route', 'show'],
    filterProgram: 'iptables',
    forwarding: 'net.ipv4.ip_forward',
    forwardingIsOn: 'ip_forward is on',
  },
  ipv6: {
    networkKey: 'IPv6Network',
    showRoutes: ['ip', '-6', 'route', 'show'],
    filterProgram: 'ip6tables',
    forwarding: 'net.ipv6.conf.all.forwarding',
    forwardingIsOn: 'forwarding of IPv6 is on',
  },
} as const

export interface CarriedNetwork {
  readonly family: IpFamily
  readonly network: Prefix
  /** This node's subnet of that family; absent without a lease. */
  readonly subnet: Prefix | undefined
  /** The overlay device by which packets to it leave; empty without a tunnel. */
  readonly device: string
  /** This host's address on the underlay of that device. */
  readonly underlayAddress: number | bigint
}

/** Empty before a daemon has reported a network. */
export function carriedNetworks({ view }: { readonly view: NodeView }): CarriedNetwork[] {
  const node = view.status?.node ?? null
  if (node === null) return []
  const subnets = view.status?.lease ? leaseSubnets(view.status.lease) : []
  const families = [
    ['ipv4', parsePrefix(node.network), node],
    ['ipv6', parseIpv6Prefix(node.ipv6Network ?? node.network), node.ipv6Device ?? node],
  ] as const
  return families.flatMap(([family, network, tunnel]) => {
    const underlayAddress = parseIpAddress(tunnel.underlayAddress)
    const subnet = subnets.find(({ address }) => familyOf(address) === family)
    return network && underlayAddress !== null
      ? [{ family, network, subnet, device: tunnel.device, underlayAddress }]
      : []
  })
}

/** The families of the tunnel packets; IPv4, flannel's default, before a daemon has reported them. */
export function tunnelFamilies({ view: { status } }: { readonly view: NodeView }): IpFamily[] {
  return status?.node ? underlayAddressesOf(status).map(familyOf) : ['ipv4']
}

/** The MTU of new pods, 0 before a daemon has reported it. flanneld gives them that of its first device. */
export function podMtuOf({ view: { status, flanneld } }: { readonly view: NodeView }): number {
  const { mtu = 0, ipv6Device } = status?.node ?? {}
  return flanneld ? mtu : Math.min(mtu, ipv6Device?.mtu ?? mtu)
}

export function underlayAddressesOf({ node }: DaemonStatus): string[] {
  return [node, node?.ipv6Device].flatMap((tunnel) => tunnel?.underlayAddress ?? [])
}

/** @param family the family of the addresses to check; default: both */
export function nodeUnderlayFault(
  status: DaemonStatus,
  links: readonly LinkInfo[],
  family?: IpFamily,
): HostFault | null {
  const { node, setupRole } = status
  if (node === null) return null
  const addresses = underlayAddressesOf(status).filter(
    (address) => family === undefined || familyOf(address) === family,
  )
  const chooseAnother = chooseAnotherInterface(setupRole)
  const awaitsFamily = node.ipv6Device != null && status.launch?.program === undefined
  return underlayFault(links, { device: node.underlayInterface, addresses, chooseAnother, awaitsFamily })
}
