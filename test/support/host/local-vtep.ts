// Builders of this node's tunnels; the default is host 1.
import { parseIpv4, parseMac } from '../../../dataplane/wire/address.ts'
import { parseIpv6Prefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import type { LocalNetwork, LocalNode, LocalTunnel, LocalVtep } from '../../../src/daemon/backend/node.ts'

/** A network and this node's subnet of it. */
export function networkOf(network: string, subnet: string): LocalNetwork {
  const ipv4 = { network: parsePrefix(network), subnet: parsePrefix(subnet) }
  if (ipv4.network !== null && ipv4.subnet !== null) return { family: 'ipv4', ...ipv4 } as LocalNetwork
  return { family: 'ipv6', network: parseIpv6Prefix(network)!, subnet: parseIpv6Prefix(subnet)! }
}

export const IPV4_NETWORK = networkOf('10.244.0.0/16', '10.244.1.0/24')
export const IPV6_NETWORK = networkOf('fd00:10:244::/48', 'fd00:10:244:1::/64')

const SHARED = { backend: 'vxlan', encapsulation: 'vxlan', vni: 1, port: 8472, underlayInterface: 'eth0' } as const
const TUNNEL: LocalTunnel = {
  deviceName: 'flannel.1',
  underlayAddress: parseIpv4('192.0.2.1')!,
  mtuBytes: 1450,
  mac: parseMac('02:00:00:00:00:01')!,
  networks: [IPV4_NETWORK, IPV6_NETWORK],
}

/** `flannel.1`, which carries both families. */
export function localVtep(more: Partial<LocalVtep> = {}): LocalVtep {
  return { ...SHARED, ...TUNNEL, ...more }
}

/** A node with this one tunnel, or with these tunnels. */
export function localNodeWith(...tunnels: readonly Partial<LocalTunnel>[]): LocalNode {
  const [first = {}, ...others] = tunnels
  return { ...SHARED, tunnels: [{ ...TUNNEL, ...first }, ...others.map((one) => ({ ...TUNNEL, ...one }))] }
}
