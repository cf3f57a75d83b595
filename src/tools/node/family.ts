// The address families as data, for checks that are the same for both.
import { type Prefix, parseIpAddress, parseIpv6Prefix, parsePrefix } from '../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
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

/** A pod network that this node carries. */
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
  const ipv6Device = node.ipv6Device ?? node
  const subnets = view.status?.lease ? leaseSubnets(view.status.lease) : []
  return [
    ...carried('ipv4', parsePrefix(node.network), subnets, node),
    ...carried('ipv6', parseIpv6Prefix(node.ipv6Network ?? node.network), subnets, ipv6Device),
  ]
}

function carried(
  family: IpFamily,
  network: Prefix | null,
  subnets: readonly Prefix[],
  { device, underlayAddress: text }: { readonly device: string; readonly underlayAddress: string },
): CarriedNetwork[] {
  const underlayAddress = parseIpAddress(text)
  const subnet = subnets.find(({ address }) => typeof address === typeof network?.address)
  return network === null || underlayAddress === null ? [] : [{ family, network, subnet, device, underlayAddress }]
}

/** The families of the tunnel packets; IPv4, flannel's default, before a daemon has reported them. */
export function tunnelFamilies({ view }: { readonly view: NodeView }): IpFamily[] {
  const node = view.status?.node ?? null
  if (node === null) return ['ipv4']
  return [node, ...(node.ipv6Device ? [node.ipv6Device] : [])].map(({ underlayAddress }) => familyOf(underlayAddress))
}
