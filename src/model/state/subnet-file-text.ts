// The text of subnet.env, byte for byte as flannel writes it. The playground shows it, so this needs no Node.
import { formatPrefix, type Ipv4Prefix, type Ipv6Prefix } from '../../../dataplane/index.ts'
import { bridgeCidr } from '../../config/subnet-addresses.ts'

/** The subnets of a node. */
export interface NodeSubnets {
  /** Both `null` where IPv4 is off. */
  readonly network: Ipv4Prefix | null
  readonly subnet: Ipv4Prefix | null
  /** Both `null` where IPv6 is off. */
  readonly ipv6Network: Ipv6Prefix | null
  readonly ipv6Subnet: Ipv6Prefix | null
}

export interface SubnetFile extends NodeSubnets {
  readonly mtuBytes: number
  readonly ipMasq: boolean
}

/** In the order of their lines. */
export const SUBNET_VARIABLES = {
  network: 'FLANNEL_NETWORK',
  subnet: 'FLANNEL_SUBNET',
  ipv6Network: 'FLANNEL_IPV6_NETWORK',
  ipv6Subnet: 'FLANNEL_IPV6_SUBNET',
} as const
export const SUBNET_FIELDS = Object.keys(SUBNET_VARIABLES) as (keyof NodeSubnets)[]

/** The file's text. `FLANNEL_SUBNET` and `FLANNEL_IPV6_SUBNET` are first host addresses: the bridge's own. */
export function formatSubnetFile(file: SubnetFile): string {
  const lines = SUBNET_FIELDS.flatMap((name) => {
    const prefix = file[name]
    if (prefix === null) return []
    const isSubnet = name === 'subnet' || name === 'ipv6Subnet'
    return [`${SUBNET_VARIABLES[name]}=${isSubnet ? bridgeCidr(prefix) : formatPrefix(prefix)}`]
  })
  return [...lines, `FLANNEL_MTU=${file.mtuBytes}`, `FLANNEL_IPMASQ=${file.ipMasq}`, ''].join('\n')
}
